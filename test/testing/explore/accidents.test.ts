/** A search passes only if its checks saw the run, and a shrunk line fails only for the bug. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { BehaviorSubject, Subject, delay, filter, interval, map, mergeMap } from 'rxjs'
import { describe, expect, it } from 'vitest'
import {
  type Scenario,
  type World,
  explore,
  fake,
  renderPlan,
  replay,
  replayAsync,
  simulate,
} from '../../../src/testing.ts'

const search = (scenario: Scenario, seeds = 10) =>
  explore({ scenario, seeds, shrink: { runs: 60, small: 20, seeds: 3 }, progress: false })
const noOutputs = (world: World) =>
  world.check('silent', (trace) => trace.pipe(filter(({ type }) => type === 'output'), map(() => 'spoke')))
const SMALL = { peers: 2, untilMs: 900, faults: false } as const
const ASYNC = { ...SMALL, async: true } as const

describe('checks see', () => {
  it.each<[string, Scenario]>([
    ['an output at the first subscription', { ...SMALL, protocol: () => new BehaviorSubject(1) }],
    ['local.output', { ...SMALL, protocol: (_, { output }) => output(1) }],
    ['an output of a main that never resolves', { ...ASYNC, protocol: (_, { output }) => (output(1), sleep(1e6)) }],
    [
      'what a Subject emits before the protocol resolves with it',
      {
        ...ASYNC,
        async protocol() {
          const outputs = new Subject()
          outputs.next(1)
          return sleep(5, outputs)
        },
      },
    ],
  ])('%s', async (_, scenario) => {
    const { failure } = await search({ ...scenario, checks: noOutputs })
    expect(failure?.marbles).toContain('output 1')
  })

  it('the first outputs in simulate too, but no restart in a first start', () => {
    const options = { peers: 1, protocol: () => new BehaviorSubject(1) }
    expect(() => simulate(options, noOutputs)).toThrow('spoke')
    const restarts = (world: World) => world.sometimes('restart', ({ type }) => type === 'started')
    expect(() => simulate(options, restarts)).toThrow('did not happen')
  })

  it('their own timers fire after the crash of the process that set them off', () => {
    const body = (world: World) => {
      world.check('later', (trace) => trace.pipe(filter(({ type }) => type === 'output'), delay(50), map(() => 'fired')))
      world.run(15)
      world.crash(1)
      world.run(100)
    }
    expect(() => simulate({ peers: 1, protocol: () => interval(10) }, body)).toThrow('fired')
  })
})

it('ends a run of the search once nothing waits, and a replay at the last deadline', async () => {
  for (const async of [false, true]) {
    let lastMs = 0
    const scenario: Scenario = {
      ...SMALL,
      async,
      protocol: () => interval(50),
      checks(world) {
        world.trace.subscribe(({ type, atMs }) => type === 'output' && (lastMs = atMs))
        world.eventually('holds', 5_000, () => world.nowMs >= 1_020)
      },
    }
    await search(scenario, 1)
    expect(lastMs).toBe(1_050)
    await (async ? replayAsync : replay)('seed 1; peers 2; until 900', scenario)
    expect(lastMs).toBeGreaterThan(4_900)
  }
})

describe('state that a seed leaves behind', () => {
  const saving = (transaction: (work: () => Promise<unknown>) => Promise<unknown>): Scenario => ({
    ...ASYNC,
    // The work of seed 3 outlasts its run.
    commands: (_, { seed }) => [{ atMs: seed === 3 ? 890 : 10, pid: 1, name: 'save' }],
    protocol: (_node, _local, commands) => commands.pipe(mergeMap(() => transaction(() => sleep(50, 'saved')))),
  })

  it('is reported with the line that waits for it', async () => {
    let last: Promise<unknown> = Promise.resolve()
    await expect(search(saving((work) => (last = last.then(work))))).rejects.toThrow(
      /process 1 is stalled: .* an earlier run .*accidents\.test\.ts:\d+.*with seed 4;/,
    )
  })

  it('shows when the first seed is repeated at the end', async () => {
    let isLocked = false
    const transaction = async (work: () => Promise<unknown>) => {
      if (isLocked) await new Promise(() => {})
      isLocked = true
      return work().finally(() => (isLocked = false))
    }
    await expect(search(saving(transaction))).rejects.toThrow('different trace after the other seeds')
  })
})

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

describe('fakeFaults', () => {
  const db = fake('db', { ping() {} })
  const api = fake('api', { ping() {} }, { faults: ['delay'] })
  const polling: Scenario = {
    async: true,
    peers: 1,
    untilMs: 900,
    async protocol() {
      await db.ping()
      setInterval(() => Promise.allSettled([db.ping(), api.ping()]), 50)
    },
  }
  const fatesOf = async (more: Partial<Scenario>) => {
    const { coverage, failure } = await search({ ...polling, ...more }, 30)
    expect(`${failure}`).toBe('undefined')
    return Object.keys(coverage).filter((key) => / (failed|lost|delayed)$/.test(key))
  }

  it('are only those that the scenario and the fake allow', async () => {
    expect(await fatesOf({})).toEqual([])
    expect(await fatesOf({ fakeFaults: ['lose'] })).toEqual(['db.ping lost'])
    expect(await fatesOf({ fakeFaults: true })).toEqual(['api.ping delayed', 'db.ping delayed', 'db.ping failed', 'db.ping lost'])
    const { coverage } = await search({ ...polling, fakeFaults: ['crash', 'pause'], faults: false })
    expect(coverage).toMatchObject({ restart: 0, 'db.ping called': 10 })
  })

  it('restart a process whose start they have failed', async () => {
    const { trace } = await replayAsync('seed 1; peers 1; until 300; 0 fail next call db.ping', polling)
    expect(trace.map(({ type }) => type).slice(0, 5)).toEqual(['fault', 'crashed', 'fault', 'started', 'call'])
  })

  it('draw the calls that follow the output which an assertion needs', async () => {
    const protocol: Scenario['protocol'] = (_, { output }) => (output(1), db.ping())
    const checks: Scenario['checks'] = (world) => {
      let hasOutput = false
      world.trace.subscribe(({ type }) => (hasOutput ||= type === 'output'))
      return world.sleep(800).then(() => assert(!hasOutput))
    }
    const { failure } = await search({ ...polling, protocol, checks })
    expect(failure!.marbles).toContain('db.ping()')
  })

  it('leave polling out of a diagram', async () => {
    const checks: Scenario['checks'] = (world) => world.sleep(800).then(() => assert.fail())
    const { failure } = await search({ ...polling, checks })
    expect(failure!.marbles).toContain('… calls that only repeat are drawn twice')
    expect(failure!.marbles).not.toContain('not drawn')
  })

  it('are refused for a fake that is never called, and without async', async () => {
    await expect(replayAsync('seed 1; peers 1; until 9; 0 fail next call sql.ping', polling)).rejects.toThrow('never calls the fake "sql"')
    const checks = (world: World) => world.inject('fail 10% of calls db.pong')
    await expect(search({ ...polling, checks })).rejects.toThrow('the methods called were: db.ping, api.ping')
    await expect(search({ ...polling, async: false, fakeFaults: true })).rejects.toThrow('need async: true')
  })
})
