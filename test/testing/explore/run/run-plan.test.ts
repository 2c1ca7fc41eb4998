/** What a run does with the commands, the exits and the checks of its plan. */
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { type Scenario, fake, replayAsync } from '../../../../src/testing.ts'
import { planRun } from '../../../../src/testing/explore/run/run-plan.ts'
import { finish } from '../../../../src/testing/explore/shared/runs.ts'
import { planOf } from '../events.ts'
import { idle } from '../idle-runs.ts'

const run = (more: Partial<Scenario>, parts: string) => finish(planRun({ ...idle, ...more }, planOf(parts), { keepTrace: true }))
const timesOf = ({ trace }: Awaited<ReturnType<typeof run>>, wanted: string) => trace.flatMap(({ type, atMs }) => (type === wanted ? atMs : []))

it('counts the commands that meet a dead process, or none that listens', async () => {
  const protocol: Scenario['protocol'] = ({ pid }, _, commands) => (pid === 3 ? undefined : commands)
  const outcome = await run({ protocol }, '1 crash 2; 1 pause 1; 9 resume 1; 2 command 1 a; 2 command 2 a; 2 command 3 a; 2 command 4 a')
  expect([outcome.lostCommands, timesOf(outcome, 'output')]).toEqual([3, [9]])
})

it('traces the drift of each clock that has one, and counts no loss to an isolation as a fault', async () => {
  const protocol: Scenario['protocol'] = (node, _, commands) => commands.subscribe(() => node.outbox.next({ pid: 2, msg: 'put' }))
  const { trace, faults } = await run({ protocol }, 'drift 1,1,2; 1 isolate 1; 2 command 1 go')
  expect([trace.flatMap((event) => (event.type === 'fault' ? event.fault : [])), faults]).toEqual([['skew 3 x2 +0ms', 'isolate 1', 'isolate 1'], 2])
})

describe('an async run', () => {
  it('restarts a process that has exited at the heal, and from then on after 100 ms', async () => {
    const protocol: Scenario['protocol'] = (_node, _local, commands) => commands.subscribe(() => setTimeout(() => process.exit(), 1))
    const outcome = await run({ async: true, protocol }, 'peers 1; healed 500; 10 command 1 exit; 600 command 1 exit; 800 command 1 exit; 850 restart 1')
    expect(timesOf(outcome, 'started')).toEqual([500, 701, 850])
  })

  it('hits one call from the time of its fault on, and calls by chance until the heal', async () => {
    const db = fake('db', { ping() {} })
    const failedMs: number[] = []
    const protocol = async () => {
      for (let atMs = 100; atMs < 1_000; atMs += 100) void sleep(atMs).then(() => db.ping().catch(() => failedMs.push(atMs)))
    }
    await run({ async: true, protocol }, 'peers 1; healed 750; 200 fail 2nd call db; 550 fail 100% of calls db; 800 fail next call db')
    expect(failedMs).toEqual([300, 600, 700])
  })

  it('fails for an error of its checks, with that cause, unless they misuse the world', async () => {
    const cause = new Error('wrong')
    const scenarioOf = (check: NonNullable<Scenario['checks']>): Scenario => ({ ...idle, async: true, checks: (world, plan) => world.sleep(5).then(() => check(world, plan)) })
    const line = 'seed 1; peers 1; until 9'
    await expect(replayAsync(line, scenarioOf(() => Promise.reject(cause)))).rejects.toMatchObject({ cause, violation: { check: 'assertion', atMs: 5 } })
    await expect(replayAsync(line, scenarioOf((world) => world.inject('explode')))).rejects.toMatchObject({ code: 'FAULT_INVALID' })
    await expect(replayAsync(line, scenarioOf((world) => world.sleep(-1)))).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})
