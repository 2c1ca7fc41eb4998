/** Async scenarios: the library's own async paths, and what `explore` says about others. */
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { explore } from '../../../src/testing.ts'
import { startNode } from '../../support/processes.ts'
import { callsScenario } from '../../scenarios/async/calls.ts'
import { locksScenario } from '../../scenarios/async/locks.ts'
import { nestScenario } from '../../scenarios/async/nest.ts'
import { oneNodeScenario } from '../../scenarios/async/one-node.ts'
import { saleScenario } from '../../scenarios/async/sale.ts'

// More seeds: `npm run bench -- explore --scenario async-calls --seeds 2000`.
it.each(Object.entries({ callsScenario, locksScenario, oneNodeScenario, nestScenario, saleScenario }))(
  '%s holds under faults and deploys',
  { tags: 'simulation' },
  async (_, scenario) => {
    const { failure, coverage, report } = await explore({ scenario, seeds: 5, progress: false, throwOnFailure: false })
    expect(failure?.toString()).toBeUndefined()
    expect(report.hints).toEqual([])
    expect(coverage['restart']).toBe(5)
  },
)

const program = fileURLToPath(new URL('programs/async.js', import.meta.url))
const runProgram = (flags: string[], ...args: string[]) => {
  const options = { encoding: 'utf8', timeout: 50_000 } as const
  const { stdout, stderr } = spawnSync(process.execPath, [...flags, program, ...args], options)
  return stdout + stderr
}

it('finds the same seed with one thread and with two', { tags: 'simulation' }, async () => {
  const { out, err } = await startNode([program, 'threads']).ended
  expect(out + err).toMatch(/^1 (\d\d+)\n2 \1\n$/)
})

it('keeps no world after its run', () => {
  expect(runProgram(['--expose-gc'], 'heap')).toBe('0 of 60 worlds are left\n')
})

it('works with strict rejections, and names a runtime or a flag that it cannot work with', () => {
  expect(runProgram(['--unhandled-rejections=strict'], 'reject')).toMatch(
    /^no unhandled rejections/,
  )
  expect(runProgram(['--unhandled-rejections=warn'], 'reject')).toContain('remove --unhandled-')
  expect(runProgram([], 'reject', 'other timers')).toContain('timers of this runtime')
})

it('says why a loop without a delay hangs', () => {
  expect(runProgram([], 'loop')).toContain('look for an async loop that never lets time pass')
})
