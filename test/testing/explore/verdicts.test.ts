/** A verdict rests on what ran: correct scenarios pass, slips get hints, and saved lines say if they no longer fit. */
import { getEventListeners } from 'node:events'
import * as rx from 'rxjs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { defineRequest, defineStream, handle, observe, request, serve } from '../../../src/index.ts'
import { type ExploreOptions, type Scenario, type TraceEvent, SimulationError, explore, fake, parsePlan, renderPlan } from '../../../src/testing.ts'
import { replay, replayAsync, simulate, simulateAsync } from '../../../src/testing.ts'
import { RunSuspicions, findingsIn, joinSuspicions } from '../../../src/testing/simulation/run-stats/hints.ts'
import { takeUnexpectedWarnings as takeWarnings } from '../../support/warnings.ts'

type Trace = rx.Observable<TraceEvent>
const [Pay, Refund] = ['pay', 'refund'].map((name) => defineRequest({ name, request: z.unknown(), reply: z.string() }))
const outputs = (trace: Trace) => trace.pipe(rx.mergeMap((event) => (event.type === 'output' ? [event.value] : [])))
const BASE: Scenario = {
  peers: 1,
  untilMs: 500,
  faults: false,
  conditions: { delay: { kind: 'fixed', ms: 1 } },
  commands: () => [1, 2, 3].map((args) => ({ atMs: 100 * args, pid: 1, name: 'pay', args })),
  protocol: (_node, _local, commands) => commands.pipe(rx.map(({ args }) => args)),
  checks: (world) => world.always('true', () => true),
}
/** A service that swallows its errors. */
const serving = (work: (args: number) => unknown): Partial<Scenario> => ({
  async: true,
  fakeFaults: false,
  protocol: (_node, _local, commands) => commands.pipe(rx.mergeMap(async ({ args }) => (async () => work(args as number))().then(() => 'done', () => 'failed'))),
})
const search = (changes: Partial<Scenario>, options: Partial<ExploreOptions> = {}) =>
  explore({ scenario: { ...BASE, ...changes }, seeds: 10, shrink: false, progress: () => {}, throwOnFailure: false, ...options })
/** The failed check, and the names of the hints. */
async function verdict(changes: Partial<Scenario>, seeds = 10) {
  const { failure, report } = await search(changes, { seeds })
  return [failure?.violation.check, ...report.hints!.map(({ name }) => name)]
}
const PASSES = [undefined]

describe('a strict search', () => {
  it('takes a command that a subscribed protocol reads later, and hands over plain data', async () => {
    const protocol: Scenario['protocol'] = (_node, _local, commands) =>
      commands.pipe(rx.filter(({ name }) => name === 'pay'), rx.map((one) => Object.getOwnPropertyDescriptor(one, 'name')?.value), rx.bufferTime(150), rx.mergeAll())
    const { failure, report } = await search({ protocol })
    expect([failure, report.commands, report.outputs]).toEqual([undefined, { pay: { sent: 30, taken: 30 } }, { pay: 30 }])
  })

  it('counts a fake if a run has touched it, and not if the protocol mentions it', async () => {
    const cache = fake('cache', () => new Map())
    const touching = (pid: number): Scenario['protocol'] => (node, _, commands) => (node.pid === pid && cache.size, commands)
    expect(await verdict({ async: true, protocol: touching(2) })).toEqual(PASSES)
    expect(await verdict({ async: true, protocol: touching(1) })).toEqual(['cache never called'])
  })

  const broken = fake('db', () => ({ get: () => Promise.reject(new Error('no such table')) }))
  it.each<[string, Partial<Scenario>]>([
    ['command pay never taken', { protocol: () => rx.of(1) }],
    ['no output', { protocol: (_node, _local, commands) => commands.pipe(rx.ignoreElements()) }],
    ['db.get never answered', serving(() => broken.get())],
    ['db never called', serving(() => broken.get)],
  ])('fails with "%s" from ten seeds on, and hints at it before', { tags: 'slow' }, async (name, changes) => {
    expect([await verdict(changes, 9), await verdict(changes, 10)]).toEqual([[undefined, name], [name]])
    expect(await verdict({ ...changes, strict: { allow: [name] } }, 9)).toEqual(PASSES)
  })

  it('fails without checks or commands in a single seed', async () => {
    expect(await verdict({ checks: undefined }, 1)).toEqual(['no checks'])
    expect(await verdict({ commands: () => [], protocol: () => rx.of(1) }, 1)).toEqual(['no commands'])
  })

  const calling = (pay: () => string): Partial<Scenario> => ({
    peers: 2,
    protocol: (node, _local, commands) => {
      handle(node, Pay!, pay).subscribe()
      handle(node, Refund!, () => 'refunded').subscribe()
      return commands.pipe(rx.mergeMap(() => request(node, 2, Pay!, 1).pipe(rx.map(() => 'paid'), rx.catchError(() => ['failed']))))
    },
  })

  it('lists a handler that nobody called', async () => {
    const { failure, report } = await search(calling(() => 'paid'))
    expect([failure, report.hints]).toEqual([undefined, []])
    expect(report.text).toContain('  handlers  pay: 30 ok\n  uncalled  refund\n')
  })

  it('fails if the calls of a handler go to a node that lacks it', async () => {
    const Ticks = defineStream({ name: 'ticks', request: z.null(), value: z.number() })
    const protocol: Scenario['protocol'] = (node) =>
      node.pid === 1 ? rx.merge(rx.of(1), serve(node, Ticks, () => rx.of(1)), observe(node, 2, Ticks, null).pipe(rx.catchError(() => []))) : undefined
    expect(await verdict({ peers: 2, commands: undefined, protocol })).toEqual(['ticks never answered'])
  })

  it('shows the first error of a handler that never answers, and of a fake that cannot be created', { tags: 'slow' }, async () => {
    const db = fake('db', (async () => new Map()) as never) as Map<number, string>
    const { failure } = await search({ ...calling(() => db.get(1)!), async: true })
    expect(failure?.violation.detail).toMatch(/first error: .*not a promise/)
    expect(await verdict(serving(() => db.get(1)))).toEqual(['db cannot be created'])
  })

  it.each([true, false])('blames commands that ignore `random`, with async: %s', async (async) => {
    let count = 0
    const commands = () => [{ atMs: 1, pid: 1, name: 'pay', args: ++count }]
    const checks: Scenario['checks'] = (world) => world.check('not 1', (trace) => outputs(trace).pipe(rx.filter((one) => one === 1), rx.map(String)))
    await expect(search({ async, commands, checks })).rejects.toThrow('Use its argument `random`')
  })
})

describe.each([simulate, simulateAsync])('a check in %o', (run) => {
  const next = (trace: Trace, value: string) => outputs(trace).pipe(rx.filter((one) => one === value), rx.take(1), rx.ignoreElements())
  const whileHeld = (trace: Trace) => outputs(trace).pipe(rx.takeWhile((one) => one !== 'release'), rx.map(() => 'acquired twice'))
  const round = (trace: Trace) => rx.concat(next(trace, 'acquire'), whileHeld(trace))
  const check = async (strict: boolean | undefined, values: string[], violations: (trace: Trace) => rx.Observable<string>) => {
    const protocol = () => rx.concat(rx.of(values[0]), rx.zip(values.slice(1), rx.interval(10)).pipe(rx.map(([value]) => value)))
    return run({ peers: 1, strict, protocol }, (world) => {
      world.check('lock', violations)
      world.run(100)
    })
  }

  it.each(Object.entries({ repeat: rx.repeat<string>(), 'a delayed repeat': rx.repeat<string>({ delay: 0 }) }))('may end in %s', async (_, repeat) => {
    for (const strict of [true, undefined]) {
      await check(strict, ['acquire', 'release', 'acquire'], (trace) => round(trace).pipe(repeat))
      await expect(check(strict, ['acquire', 'release', 'acquire', 'acquire'], (trace) => round(trace).pipe(repeat))).rejects.toThrow('acquired twice')
    }
  })

  it.each(Object.entries({ repeat: rx.repeat<string>(), 'a delayed repeat': rx.repeat<string>({ delay: 0 }) }))('may have %s on a group or a shared trace', async (_, repeat) => {
    const ofGroups = (trace: Trace) => trace.pipe(rx.groupBy(({ type }) => type), rx.mergeMap((group) => round(group).pipe(repeat)))
    const ofShared = (trace: Trace) => trace.pipe(rx.connect((shared) => round(shared).pipe(repeat)))
    for (const violations of [ofGroups, ofShared]) {
      for (const strict of [true, undefined]) await check(strict, ['acquire', 'release', 'acquire'], violations)
      await expect(check(true, ['acquire', 'acquire'], violations)).rejects.toThrow('acquired twice')
    }
    const ended = new rx.Subject()
    ended.complete()
    expect(await rx.firstValueFrom(ended.pipe(rx.isEmpty()))).toBe(true)
  })

  it('is not judged by the rounds that begin after the end', async () => {
    const pairs = (trace: Trace) => outputs(trace).pipe(rx.take(2), rx.count(), rx.filter((count) => count === 0), rx.map(() => 'empty'), rx.repeat())
    await check(true, ['a', 'b', 'c'], pairs)
    expect(takeWarnings()).toEqual([expect.stringMatching(/^lock never ended.*"empty" was ignored/)])
  })

  it.each([19, 20, 200])('looks at %i keys in turn, and finds the last one twice', async (size) => {
    const keys = Array.from({ length: size }, (_, key) => `key ${key}`)
    const inSequence = (trace: Trace) => {
      const all = outputs(trace).pipe(rx.shareReplay())
      const twice = (key: unknown) => all.pipe(rx.filter((one) => one === key), rx.skip(1))
      const distinct = all.pipe(rx.distinct(), rx.toArray(), rx.mergeAll())
      return distinct.pipe(rx.concatMap(twice), rx.map(String))
    }
    const protocol = () => rx.from([...keys, keys.at(-1)])
    const test = async () =>
      run({ peers: 1, strict: true, protocol }, (world) => {
        world.check('once', inSequence)
        world.run(10)
      })
    await expect(test()).rejects.toThrow(`once: key ${size - 1}`)
  })

  it('may repeat on a replayed trace', async () => {
    const again = (trace: Trace) => trace.pipe(rx.shareReplay(1), rx.ignoreElements(), rx.repeat())
    await check(true, ['a', 'b'], again)
    expect(takeWarnings()).toEqual([])
  })

  it('completes in all its stages', async () => {
    const stages = (trace: Trace) => rx.concat(next(trace, 'x'), next(trace, 'y'), next(trace, 'z'), ['finished'])
    await expect(check(true, ['a'], stages)).rejects.toThrow('lock: finished')
    await expect(check(true, ['a'], (trace) => trace.pipe(rx.connect(stages)))).rejects.toThrow('lock: finished')
    const must = rx.throwIfEmpty<string>(() => new Error('never came'))
    await expect(check(true, ['a'], (trace) => rx.concat(next(trace, 'x'), next(trace, 'y')).pipe(must))).rejects.toThrow('never came')
  })

  it('fails if a part of it never ran, unless strict is false', async () => {
    const slips = async (strict?: boolean) =>
      run({ peers: 1, strict }, (world) => {
        world.at(50_000, () => {})
        world.run(100)
        world.check('late', () => rx.NEVER)
      })
    await slips(false)
    expect(takeWarnings()).toEqual([])
    await expect(slips()).rejects.toThrow(/^late saw no event/)
  })
})

describe('hints', () => {
  const sql = fake('sql', () => ({
    query(statement: unknown, ..._values: unknown[]) {
      if (JSON.stringify(statement).includes('jbos')) throw new Error('no table jbos')
    },
  }))
  const COLUMNS = 'a_long_column, '.repeat(30)
  it.each<[string, (table: string, id: number) => unknown]>([
    ['text with literals', (table, id) => sql.query(`select * from ${table} where id = ${id} and name = 'n${id}'`)],
    ['an object', (table) => sql.query({ text: `select * from ${table}` })],
    ['a template', (table, id) => (table === 'jobs' ? sql.query`select * from jobs where id = ${id}` : sql.query`select * from jbos where id = ${id}`)],
    ['a long text', (table) => sql.query(`/* claim */ select ${COLUMNS} id from ${table}`)],
  ])('name a statement that always fails, given as %s', { tags: 'slow' }, async (_, query) => {
    const { failure, report } = await search(serving(async (id) => [await query('jobs', id), await query('jbos', id)]))
    expect([failure, report.hints]).toEqual([undefined, [{ name: expect.stringMatching(/^sql\.query always fails for /), problem: 'Error: no table jbos', remedy: expect.any(String) }]])
  })

  it('leave out a statement that has succeeded once', async () => {
    expect(await verdict(serving((id) => sql.query(`select * from t where name = '${id === 3 ? 'a' : 'jbos'}'`)))).toEqual(PASSES)
  })

  const at = (world: { at(atMs: number, work: () => void): void }, atMs: number) => world.at(atMs, () => {})
  const late: Scenario['checks'] = async (world, { untilMs }) => {
    await world.sleep(untilMs)
    world.check('late', () => rx.NEVER)
  }
  it.each<[string, Partial<Scenario>]>([
    ['late saw no event', { async: true, checks: late, protocol: (_node, _local, commands) => rx.merge(commands, rx.interval(100)) }],
    ['must ended in EmptyError', { checks: (world) => world.check('must', (trace) => trace.pipe(rx.ignoreElements(), rx.throwIfEmpty())) }],
    [
      'world.at never ran',
      {
        checks: (world) => {
          at(world, 100)
          at(world, 50_000)
        },
      },
    ],
    ['no faults', { faults: undefined, recoveryMs: 500 }],
    ['no output', { protocol: (_node, _local, commands) => commands.subscribe() }],
  ])('do not have "%s", which fails a search unless it is allowed', async (name, changes) => {
    expect(await verdict(changes)).toEqual([name])
    expect(await verdict({ ...changes, strict: { allow: [name] } })).toEqual(PASSES)
  })

  const talking: Scenario['protocol'] = ({ pid, outbox }, _local, commands) => commands.subscribe(() => outbox.next({ pid: 3 - pid, msg: 'hi' }))
  const firstOfSeed2: Scenario['checks'] = (world, { seed }) => world.check('must', (trace) => trace.pipe(rx.first(() => seed === 2), rx.ignoreElements()))
  it.each<[string, Partial<Scenario>]>([
    ['no faults', { faults: undefined, recoveryMs: 500 }],
    ['drained never waited', { checks: (world) => world.eventually('drained', 100, () => true) }],
    ['must ended in EmptyError', { checks: firstOfSeed2 }],
    ['no output', { peers: 2, protocol: talking, checks: (world) => world.sometimes('a send', ({ type }) => type === 'sent') }],
  ])('have "%s", unless it is allowed', async (name, changes) => {
    expect(await verdict(changes, 2)).toEqual([undefined, name])
    expect(await verdict({ ...changes, strict: { allow: [name] } }, 2)).toEqual(PASSES)
  })

  it('have "no envelope faults" only if no protocol sends an envelope of its own', async () => {
    expect(await verdict({ peers: 2, envelopeFaults: true, faults: undefined }, 100)).toEqual([undefined, 'no envelope faults'])
    const protocol: Scenario['protocol'] = (node, local, commands) => (talking(node, local, commands), node.inbox)
    expect(await verdict({ peers: 2, envelopeFaults: true, faults: undefined, protocol }, 100)).toEqual(PASSES)
  })

  it('leave out the last of a series of functions, and one that runs in another seed', async () => {
    const checks: Scenario['checks'] = (world, { seed }) => {
      const tick = (): void => world.at(world.nowMs + 90, tick)
      tick()
      world.at(seed === 7 ? 100 : 50_000, () => {})
    }
    expect(await verdict({ checks })).toEqual(PASSES)
  })

  it('are a process warning without progress, also in a strict search', async () => {
    const warn = vi.spyOn(process, 'emitWarning')
    onTestFinished(() => warn.mockRestore())
    await search({ faults: undefined, recoveryMs: 500 }, { progress: false, seeds: 2 })
    expect(warn).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('- no faults: '), 'ClusterWarning')
  })

  it('do not depend on the order of the threads', () => {
    const [a, b] = [1, 2].map((seed) => {
      const run = new RunSuspicions(seed)
      for (const name of ['kept', 'cleared']) run.raise(name, () => ({ name, problem: `seed ${seed}`, remedy: '' }))
      if (seed === 2) run.clear('cleared')
      return run.all
    })
    for (const joined of [joinSuspicions(a!, b!), joinSuspicions(b!, a!)]) expect(findingsIn(joined)).toMatchObject([{ name: 'kept', problem: 'seed 1', remedy: '' }])
  })
})

describe('the commands of a run', () => {
  it('are copies, so a service that changes them keeps its failure and its line', async () => {
    const order = { items: ['tea', 'milk'] }
    const scenario: Scenario = {
      ...BASE,
      commands: () => [100, 200].map((atMs) => ({ atMs, pid: 1, name: 'pack', args: order })),
      protocol: (_node, _local, commands) => commands.pipe(rx.mergeMap(({ args }) => (args as typeof order).items.splice(0))),
      checks: (world) => world.check('three', (trace) => outputs(trace).pipe(rx.skip(3), rx.map(() => 'four'))),
    }
    const { failure } = await search(scenario, { shrink: { runs: 20 } })
    expect([order, ...failure!.plan.commands.map(({ args }) => args)].map((one) => JSON.stringify(one))).toEqual(Array(3).fill('{"items":["tea","milk"]}'))
    expect(() => replay(renderPlan(failure!.plan), scenario)).toThrow('three: four')
  })

  it('are those of its checks, and keep their instances, functions and fakes', async () => {
    const args = { url: new URL('http://localhost'), work: () => 1, db: fake('db', new Map()) }
    const pairs: unknown[][] = []
    const checks: Scenario['checks'] = (world, { commands }) => void outputs(world.trace).subscribe((one) => pairs.push([one, commands[0]!.args]))
    await search({ commands: () => [{ atMs: 1, pid: 1, name: 'go', args }], checks }, { seeds: 1 })
    const [given, planned] = pairs[0] as [typeof args, typeof args]
    expect([given === planned, given === args, given.url === args.url, given.work === args.work, given.db === args.db]).toEqual([true, false, true, true, true])
  })
})

describe('a saved line', () => {
  const db = fake('db', () => ({ migrate() {}, insert() {}, rare() {} }))
  const service = (migrates = false): Scenario => ({
    ...BASE,
    async: true,
    async protocol(_node, local, commands) {
      if (migrates) await db.migrate()
      commands.subscribe(({ args }) => db[args === 3 ? 'rare' : 'insert']().then(() => local.output(args), () => {}))
    },
  })
  const warningsOf = async (parts: string, scenario = service()) => {
    const line = `seed 1; peers 1; until 500; ${parts}`
    const texts = await replayAsync(line, scenario).then(
      (run) => (expect(Object.keys(run)).toEqual(['plan', 'violation', 'trace', 'events', 'faults']), []),
      (error: Error) => [error.message],
    )
    if (texts.length > 0) {
      await replayAsync(line, { ...scenario, strict: false })
      expect(takeWarnings()).toEqual(texts)
    }
    return texts.flatMap((text) => [...text.matchAll(/^ {2}- ([^:]+)/gm)].map(([, name]) => name))
  }

  it.each([
    ['0 fail next call db.insert; 0 command 1 pay 1', []],
    ['0 fail next call db; 0 fail next call db.rare; 0 command 1 pay 1', []],
    ['0 command 1 pay 1; 50 crash 1; 60 command 1 pay 2', []],
    ['5 crash 1', []],
    ['0 fail next call db.save; 0 command 1 pay 1', ['db.save never called']],
    ['0 command 1 checkout 1', ['command checkout never given']],
    ['0 crash 1; 5 command 1 pay 1', ['no command taken']],
  ])('"%s" fails with %j', { tags: 'slow' }, async (parts, names) => {
    expect(await warningsOf(parts)).toEqual(names)
    expect(await warningsOf(parts, { ...service(), strict: { allow: names } })).toEqual([])
  })

  it('fails for a command before the first subscription, but not for one during a restart', async () => {
    expect(await warningsOf('0 command 1 pay 1; 100 command 1 pay 2', service(true))).toEqual(['command pay came too early'])
    expect(await warningsOf('100 command 1 pay 1; 200 crash 1; 210 restart 1; 210 command 1 pay 2', service(true))).toEqual([])
  })

  it('of a shrunk failure has no command that came too early, unless its check needs that', async () => {
    const commands = () => [0, 100].map((atMs) => ({ atMs, pid: 1, name: 'pay', args: atMs }))
    const checks: Scenario['checks'] = (world) => world.check('late', () => rx.timer(150).pipe(rx.map(() => 'a bug')))
    const scenario = { ...service(true), commands, checks, faults: false } as const
    const search = { seeds: 1, shrink: { runs: 0 }, throwOnFailure: false, progress: false } as const
    const { failure } = await explore({ scenario, ...search })
    expect(failure!.plan.commands.map(({ atMs }) => atMs)).toEqual([100])
    expect([failure!.found.commands, failure!.whole.commands]).toEqual([2, 1])
    const needsBoth: Scenario['checks'] = (world, plan) => (plan.commands.length === 2 ? checks(world, plan) : undefined)
    const needed = await explore({ scenario: { ...scenario, checks: needsBoth }, ...search })
    expect(needed.failure!.plan.commands).toHaveLength(2)
  })

  it('may have any command if the scenario gives none, and passes although other seeds throw', async () => {
    expect(await warningsOf('0 command 1 checkout 1', { ...service(), commands: undefined })).toEqual([])
    const commands = () => JSON.parse('')
    expect(await warningsOf('0 fail next call db.save; 0 command 1 pay 1', { ...service(), commands })).toContain('db.save never called')
  })

  it.each([
    ['down 1; down 2', [false, false, true]],
    ['down 1; cut-off 2', [false, true, true]],
  ])('with "%s" loses both nodes', (parts, expected) => {
    const line = `seed 1; peers 3; until 9; healed 5; ${parts}`
    let alive: boolean[] = []
    replay(line, { ...BASE, checks: (world) => world.at(9, () => (alive = world.pids.map((pid) => world.alive(pid)))) })
    expect([parsePlan(line).down, alive]).toEqual([[1, 2], expected])
  })
})

const FAILING: Partial<Scenario> = { checks: (world) => world.check('none', (trace) => outputs(trace).pipe(rx.map((one) => `got ${one}`))) }

it.each([false, true])('the error of a line has its diagram and its page, with async: %s', async (async) => {
  const protocol: Scenario['protocol'] = (_node, local, commands) => (local.report({ role: 'cashier' }), commands.pipe(rx.map(({ args }) => args)))
  const error = await replayAsync('seed 1; peers 1; until 500; 5 command 1 pay 1', { ...BASE, ...FAILING, async, protocol }).catch((thrown) => thrown)
  expect(error).toBeInstanceOf(SimulationError)
  expect(error.message).toBe('none: got 1 (at 5 ms, seed 1)')
  expect(error.marbles).toContain('a = command pay 1')
  expect(error.stack).toContain(error.marbles)
  expect(error.toHtml()).toContain('cashier')
})

it.each([false, true])('a line that fails runs once, with async: %s', async (async) => {
  const protocol = vi.fn(BASE.protocol)
  await expect(replayAsync('seed 1; peers 1; until 500; 5 command 1 pay 1', { ...BASE, ...FAILING, async, protocol })).rejects.toThrow('got 1')
  expect(protocol).toHaveBeenCalledOnce()
})

describe('explore', () => {
  it.each([FAILING, { checks: undefined }])('throws its failure and its report by default', async (changes) => {
    const { failure, report } = await search(changes)
    const error = await search(changes, { throwOnFailure: undefined }).catch((thrown) => thrown)
    expect(error).toBeInstanceOf(SimulationError)
    expect([error.violation, error.toHtml()]).toEqual([failure!.violation, failure!.toHtml()])
    for (const text of [`${failure}`, report.text, 'pass throwOnFailure: false']) expect(error.message).toContain(text)
    expect((await search({}, { throwOnFailure: true })).seeds).toBe(10)
  })

  const abortingAt = (count: number) => {
    const controller = new AbortController()
    const protocol: Scenario['protocol'] = vi.fn((...args: Parameters<Scenario['protocol']>) => {
      if (--count === 0) controller.abort('enough')
      return BASE.protocol(...args)
    })
    return { protocol, signal: controller.signal }
  }

  it('ends with the run in which its signal aborts', async () => {
    const { protocol, signal } = abortingAt(3)
    await expect(search({ protocol }, { signal })).rejects.toBe('enough')
    await expect(search({ protocol }, { signal })).rejects.toBe('enough')
    expect(protocol).toHaveBeenCalledTimes(3)
    expect(getEventListeners(signal, 'abort')).toEqual([])
    await expect(search({}, { signal: new AbortController() as never })).rejects.toThrow('signal: expected an AbortSignal')
  })

  it('keeps a failure that it was shrinking when its signal aborts', async () => {
    const { protocol, signal } = abortingAt(5)
    const { failure } = await search({ ...FAILING, protocol }, { signal, shrink: {} })
    expect(`${failure}`).toMatch(/^none: got 1\n.*shrinking stopped/)
    expect(failure!.runs).toBeLessThan(6)
  })
})
