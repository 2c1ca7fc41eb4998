/** A shrunk line fails only for the bug. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { type Scenario, fake, renderPlan, replayAsync } from '../../../src/testing.ts'
import { ASYNC, search } from './small-search.ts'

describe('a shrunk line fails for the bug, and passes after the fix', () => {
  const expectFair = async (scenarioOf: (isFixed: boolean) => Scenario) => {
    expect(`${(await search(scenarioOf(true), 20)).failure}`).toBe('undefined')
    const { failure } = await search(scenarioOf(false), 100)
    const line = renderPlan(failure!.plan)
    await expect(replayAsync(line, scenarioOf(false))).rejects.toMatchObject({ violation: failure!.violation })
    await replayAsync(line, scenarioOf(true))
    return failure!
  }

  it('if the process exits', () =>
    expectFair((isFixed) => ({
      ...ASYNC,
      untilMs: 3_000,
      strict: { allow: ['no output'] },
      commands: () => ['job', 'exit'].map((name, index) => ({ atMs: 100 + index, pid: 1, name })),
      protocol(_, { shared }, commands) {
        const work = () => sleep(200).then(() => shared.delete('job'))
        if (isFixed && shared.has('job') && _.pid === 1) void work()
        return commands.subscribe(({ name }) =>
          name === 'job' ? (shared.set('job', 1), work()) : setTimeout(() => process.exit(), 20),
        )
      },
      checks: (world, { untilMs }) => world.sleep(untilMs).then(() => assert(!world.shared.has('job'))),
    })))

  it('if the assertion expects every command, and the service takes time to start', async () => {
    const db = fake('db', () => new Map<string, number>())
    const failure = await expectFair((isFixed) => ({
      ...ASYNC,
      fakeFaults: ['delay'],
      commands: (random) => [1, 2].map((pid) => ({ atMs: 300 + random() * 200, pid, name: 'add' })),
      async protocol(_, { pid }, commands) {
        await sleep(50)
        const key = isFixed ? `${pid}` : '1'
        return commands.subscribe(async () => db.set(key, ((await db.get(key)) ?? 0) + 1))
      },
      async checks(world, { untilMs }) {
        await world.sleep(untilMs)
        assert(((await db.get('1')) ?? 0) + ((await db.get('2')) ?? 0) === 2, 'an update is lost')
      },
    }))
    expect(failure.violation.check).toBe('assertion')
    expect(failure.marbles).toMatch(/= db\.get\("1"\)\n[^]*= db\.set\("1", 1\)/)
  })
})
