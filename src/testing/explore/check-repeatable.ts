/** Runs a seed twice, which exposes state that an async scenario keeps between runs. */
import { inspect } from 'node:util'
import { ClusterError } from '../../model/cluster-error.ts'
import type { TraceEvent } from '../../recording/trace-event.ts'
import type { Runs } from './runs.ts'
import type { Scenario } from './scenario.ts'
import { seedRun } from './try-seeds.ts'

const SHOWN_MAX = 300

/** @throws ClusterError `NONDETERMINISTIC` with the first event in which the traces differ */
export function* checkRepeatable(scenario: Scenario, seed: number): Runs<void> {
  const first = (yield* seedRun(scenario, seed, { keepTrace: true })).trace.map(textOf)
  const second = (yield* seedRun(scenario, seed, { keepTrace: true })).trace.map(textOf)
  const longer = first.length < second.length ? second : first
  const at = longer.findIndex((_, index) => first[index] !== second[index])
  if (at < 0) return
  const shown = (text = 'the end of the run'): string => text.slice(0, SHOWN_MAX)
  const lines = [
    `seed ${seed} produced a different trace on a second run, so its failures could not be ` +
      'replayed',
    `  first:  ${shown(first[at])}`,
    `  second: ${shown(second[at])}`,
    'Create counters, caches and fakes inside the protocol or the checks, not at module level.',
  ]
  throw new ClusterError('NONDETERMINISTIC', lines.join('\n'))
}

function textOf(event: TraceEvent): string {
  const options = { depth: 8, breakLength: Infinity, compact: true, maxArrayLength: null }
  // The stack of an error depends on the caller of the run.
  return inspect(event, options).replaceAll(/\n\s+(at |\.\.\. ).*/g, '')
}
