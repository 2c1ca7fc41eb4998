/** A run ignores the crash of a spared process, so only its plan shows that one was wasted. */
import { expect, it } from 'vitest'
import type { Scenario } from '../../../../src/testing.ts'
import { PROCESS_BUGS } from '../../../scenarios/planted/processes.ts'
import { targetedRun, seeds } from '../targeting/targeted-runs.ts'

it('processFaults spends none of its few crashes on a spared process', () => {
  const { correct } = PROCESS_BUGS['a broadcast that is never relayed']
  const scenario: Scenario = { ...correct, spared: [1, 2], faults: { kinds: ['crash'], everyMs: 1e9 } }
  const faults = seeds(20).flatMap((seed) => targetedRun(scenario, seed).plan.faults)
  const targets = faults.flatMap(({ fault }) => (fault.type === 'crash' && fault.losing ? fault.pid : []))
  expect(Math.min(...targets)).toBe(3)
})
