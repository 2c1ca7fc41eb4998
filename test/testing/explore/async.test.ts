/** What `explore` says about an async scenario that fails. */
import { setTimeout as sleep } from 'node:timers/promises'
import { of } from 'rxjs'
import { expect, it } from 'vitest'
import { type Scenario, explore, renderPlan, replay, replayAsync } from '../../../src/testing.ts'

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
  const { failure } = await explore({ scenario, shrink: { runs: 30, small: 5 }, progress: false, throwOnFailure: false })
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
