/** A search passes only if its checks saw the run. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { BehaviorSubject, Subject, delay, filter, interval, map, mergeMap } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { type Scenario, type World, fake, replay, replayAsync, simulate } from '../../../src/testing.ts'
import { ASYNC, SMALL, search } from './small-search.ts'

const noOutputs = (world: World) =>
  world.check('silent', (trace) => trace.pipe(filter(({ type }) => type === 'output'), map(() => 'spoke')))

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
  ])('%s', { tags: 'slow' }, async (_, scenario) => {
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

describe('fakeFaults', () => {
  const db = fake('db', { ping() {} })
  const api = fake('api', { ping() {} }, { faults: ['delay'] })
  const polling: Scenario = {
    async: true,
    peers: 1,
    untilMs: 900,
    strict: { allow: ['no checks'] },
    async protocol() {
      await db.ping()
      setInterval(() => Promise.allSettled([db.ping(), api.ping()]), 50)
    },
  }
  const fatesOf = async (more: Partial<Scenario>) => {
    const { coverage, failure } = await search({ ...polling, ...more }, 30)
    expect(`${failure}`).toBe('undefined')
    return Object.keys(coverage).filter((key) => /ping (failed|lost|delayed)$/.test(key))
  }

  it('are only those that the scenario and the fake allow', { tags: 'slow' }, async () => {
    expect(await fatesOf({ fakeFaults: false })).toEqual([])
    expect(await fatesOf({ fakeFaults: ['lose'] })).toEqual(['db.ping lost'])
    expect(await fatesOf({})).toEqual(['api.ping delayed', 'db.ping delayed', 'db.ping failed', 'db.ping lost'])
    const { coverage } = await search({ ...polling, fakeFaults: ['crash', 'pause'], faults: false })
    expect(coverage).toMatchObject({ restart: 0, 'db.ping called': 10 })
  })

  it('restart a process whose start they have failed', async () => {
    const { trace } = await replayAsync('seed 1; peers 1; until 300; 0 fail next call db.ping', polling)
    expect(trace.map(({ type }) => type).slice(0, 5)).toEqual(['fault', 'crashed', 'fault', 'started', 'call'])
  })

  it('draw the calls that follow the output which an assertion needs', { tags: 'slow' }, async () => {
    const protocol: Scenario['protocol'] = (_, { output }) => (output(1), db.ping())
    const checks: Scenario['checks'] = (world) => {
      let hasOutput = false
      world.trace.subscribe(({ type }) => (hasOutput ||= type === 'output'))
      return world.sleep(800).then(() => assert(!hasOutput))
    }
    const { failure } = await search({ ...polling, protocol, checks })
    expect(failure!.marbles).toContain('db.ping()')
  })

  it('leave polling out of a diagram', { tags: 'slow' }, async () => {
    const checks: Scenario['checks'] = (world) => world.sleep(800).then(() => assert.fail())
    const { failure } = await search({ ...polling, checks })
    expect(failure!.marbles).toContain('… calls that only repeat are not all drawn')
    expect(failure!.marbles).not.toContain('not drawn')
  })

  it('are refused for a fake that is never called, and without async', { tags: 'slow' }, async () => {
    await expect(replayAsync('seed 1; peers 1; until 9; 0 fail next call sql.ping', polling)).rejects.toThrow('never calls the fake "sql"')
    const checks = (world: World) => world.inject('fail 10% of calls db.pong')
    await expect(search({ ...polling, checks })).rejects.toThrow('the methods called were: db.ping, api.ping')
    await expect(search({ ...polling, async: false, fakeFaults: true })).rejects.toThrow('need async: true')
  })
})
