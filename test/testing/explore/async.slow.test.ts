/** Async scenarios: the library's own async paths, and what `explore` says about others. */
import { spawnSync } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { of } from 'rxjs'
import { expect, it } from 'vitest'
import { type Scenario, explore, renderPlan, replay, replayAsync } from '../../../src/testing.ts'
import { callsScenario } from '../../scenarios/async/calls.ts'
import { locksScenario } from '../../scenarios/async/locks.ts'
import { nestScenario } from '../../scenarios/async/nest.ts'
import { oneNodeScenario } from '../../scenarios/async/one-node.ts'

// More seeds: `npm run bench -- explore --scenario async-calls --seeds 2000`.
it.each(Object.entries({ callsScenario, locksScenario, oneNodeScenario, nestScenario }))(
  '%s holds under faults and deploys',
  async (_, scenario) => {
    const { failure, coverage } = await explore({ scenario, seeds: 5, progress: false })
    expect(failure?.toString()).toBeUndefined()
    expect(coverage['restart']).toBe(5)
  },
)

it('shrinks, draws and replays an unhandled rejection', async () => {
  const scenarioWith = (onError?: () => void): Scenario => ({
    async: true,
    peers: 2,
    untilMs: 5_000,
    protocol: async (_, { restarts }) => {
      const fail = () => Promise.reject(new Error('the second start fails'))
      if (restarts > 0) void sleep(1).then(fail).catch(onError)
    },
  })
  const scenario = scenarioWith()
  const { failure } = await explore({ scenario, shrink: { runs: 30, small: 5 }, progress: false })
  expect(failure!.violation.check).toBe('no unhandled rejections')
  expect(failure!.marbles).toMatch(
    /= restart \d[^]*# = in process \d: Error: the second start fails/,
  )
  expect(failure!.replay).toMatch(/^await replayAsync\(/)
  const line = renderPlan(failure!.plan)
  await expect(replayAsync(line, scenario)).rejects.toThrow('the second start fails')
  await expect(
    replayAsync(
      line,
      scenarioWith(() => {}),
    ),
  ).resolves.toMatchObject({ violation: undefined })
  expect(() => replay(line, scenario)).toThrow('use await replayAsync')
})

it('says where a scenario with state in its module gives another trace', async () => {
  let lastId = 0
  const scenario = { async: true, peers: 1, untilMs: 100, protocol: async () => of(++lastId) }
  await expect(explore({ scenario })).rejects.toMatchObject({
    code: 'NONDETERMINISTIC',
    message: expect.stringMatching(/seed 1 produced a different trace.*\n.*value: 1 }\n.*value: \d+ }\n/),
  })
})

const runProgram = (flags: string[], ...args: string[]) => {
  const program = fileURLToPath(new URL('programs/async.js', import.meta.url))
  const options = { encoding: 'utf8', timeout: 50_000 } as const
  const { stdout, stderr } = spawnSync(process.execPath, [...flags, program, ...args], options)
  return stdout + stderr
}

it('finds the same seed with one thread and with two', () => {
  expect(runProgram([], 'threads')).toMatch(/^1 (\d\d+)\n2 \1\n$/)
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
