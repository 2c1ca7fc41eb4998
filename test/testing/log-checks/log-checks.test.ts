/** The ready-made checks of a replicated log. */
import * as rx from 'rxjs'
import { describe, expect, expectTypeOf, it } from 'vitest'
import { type Envelope, byType } from '../../../src/index.ts'
import {
  type Protocol,
  type RegisterInput,
  type Scenario,
  type World,
  answersEveryCall,
  explore,
  keyValueModel,
  linearizableCalls,
  oneEntryPerIndex,
  recordCalls,
  registerModel,
  simulate,
} from '../../../src/testing.ts'

/** At its first start, a node makes these calls, and gets each answer after a time, or never. */
type Script = readonly (readonly [atMs: number, input: unknown, takesMs?: number, output?: unknown])[]
const scripted = (scripts: Record<number, Script>): Protocol => (_, { pid, restarts }) =>
  rx.from(restarts === 0 ? (scripts[pid] ?? []) : []).pipe(
    rx.mergeMap(([atMs, input]) => rx.timer(atMs).pipe(rx.map(() => input))),
    recordCalls((input) => {
      const [, , takesMs, output] = scripts[pid]!.find((call) => call[1] === input)!
      return takesMs === undefined ? rx.NEVER : rx.timer(takesMs).pipe(rx.map(() => output))
    }),
  )
const run = (protocol: Protocol, checks: (world: World) => void, network = '') => () =>
  simulate({ peers: 2, protocol, network }, (world) => (checks(world), world.run(1_000)))
const write = (value: number): RegisterInput => ({ type: 'write', value })
const read = (): RegisterInput => ({ type: 'read' })

describe('linearizableCalls', () => {
  const check = (world: World) => world.check('linearizable', linearizableCalls(registerModel))

  it('accepts either value from a read during a write', () => {
    for (const value of [undefined, 1]) expect(run(scripted({ 1: [[0, write(1), 50]], 2: [[10, read(), 5, value]] }), check)).not.toThrow()
  })

  it('names a stale read and the write before it', () => {
    expect(run(scripted({ 1: [[0, write(1), 5]], 2: [[10, read(), 5]] }), check)).toThrow(
      '{"type":"read"} of node 2 at 10 ms cannot return undefined, given {"type":"write","value":1} of node 1 at 0 ms (returned at 5 ms)',
    )
  })

  it('lets the write of a crashed client take effect later, but only once', () => {
    const calls = (last: unknown) => scripted({ 1: [[0, write(1)]], 2: [[50, read(), 1], [60, read(), 1, 1], [70, read(), 1, last]] })
    expect(run(calls(1), check, '10ms (crash 1; restart 1)')).not.toThrow()
    expect(run(calls(undefined), check, '10ms (crash 1; restart 1)')).toThrow('at 70 ms cannot return undefined')
  })

  it('checks each key for itself', () => {
    const calls = (key: string) => scripted({ 1: [[0, { key: 'a', ...write(1) }, 1], [10, { key, ...read() }, 1]] })
    const byKey = (world: World) => world.check('linearizable', linearizableCalls(keyValueModel))
    expect(run(calls('b'), byKey)).not.toThrow()
    expect(run(calls('a'), byKey)).toThrow('cannot return undefined')
  })

  it('does not pass a history that it cannot decide', () => {
    const writes = Array.from({ length: 30 }, (_, value) => [0, write(value)] as const)
    const small = (world: World) => world.check('linearizable', linearizableCalls(registerModel, { configurationsMax: 10 }))
    expect(run(scripted({ 1: writes, 2: [[10, read(), 1, 'other']] }), small)).toThrow('cannot decide whether 31 calls')
  })

  it('refuses two subscriptions in one process', () => {
    const calls = rx.of(read()).pipe(recordCalls(() => rx.NEVER))
    expect(run(() => rx.merge(calls, calls), check)).toThrow('node 1 has two open calls with the number 1')
  })
})

describe('answersEveryCall', () => {
  const check = (world: World) => answersEveryCall(world, { healedMs: 500 }, { withinMs: 2_000 })

  it('waits from the end of the faults, or from a later call', () => {
    expect(run(scripted({ 1: [[0, read(), 2_400], [900, read(), 1_900]] }), check)).not.toThrow()
    expect(run(scripted({ 1: [[0, read(), 1], [900, read(), 2_100]] }), check)).toThrow(
      'every call is answered: {"type":"read"} of node 1 at 900 ms has no answer after 2000 ms without faults (at 2900 ms',
    )
  })

  it.each(['crash 1; restart 1', 'crash 1', 'power-off 1'])('excuses a client after %s', (faults) => {
    expect(run(scripted({ 1: [[0, read()]], 2: [[0, read(), 1]] }), check, `700ms (${faults})`)).not.toThrow()
  })

  it('fails a search in which no call is answered', async () => {
    const scenario: Scenario = { peers: 1, untilMs: 100, protocol: () => rx.NEVER, checks: answersEveryCall }
    const { failure } = await explore({ scenario, seeds: 2, progress: false, throwOnFailure: false })
    expect(failure?.violation).toMatchObject({ check: 'a call is answered', detail: 'never happened in 2 seeds' })
  })

  it('fails a search whose calls all stay open, also if no answer is due', async () => {
    const protocol = scripted({ 1: [[0, read()]] })
    const scenario: Scenario = { peers: 1, untilMs: 100, faults: false, protocol, checks: (world) => answersEveryCall(world, {}) }
    const { failure } = await explore({ scenario, seeds: 2, progress: false, throwOnFailure: false })
    expect(failure?.violation).toMatchObject({ check: 'a call is answered' })
  })
})

describe('oneEntryPerIndex', () => {
  const check = (world: World) => world.check('agreement', oneEntryPerIndex((value) => value as never))
  const applying = (entryOf: (pid: number, restarts: number) => unknown): Protocol => (_, { pid, restarts }) =>
    rx.of({ index: 1, entry: entryOf(pid, restarts) })

  it('compares values, in any order of their keys', () => {
    expect(run(applying((pid) => (pid === 1 ? { a: 1, b: 2n } : { b: 2n, a: 1 })), check)).not.toThrow()
    expect(run(applying((pid) => ({ pid })), check)).toThrow('at index 1, node 1 applied {"pid":1} and node 2 applied {"pid":2}')
  })

  it('remembers an entry across restarts', () => {
    expect(run(applying((_, restarts) => restarts), check, '5ms (crash 1; restart 1)')).toThrow('node 1 applied 0 and node 1 applied 1')
  })

  it('refuses a result that is no entry', () => {
    expect(run(() => rx.of({ applied: 1 }), check)).toThrow('the result of appliedOf: expected { index, entry }')
  })
})

describe('types', () => {
  it('of a scenario reach its protocol and its checks', async () => {
    type Command = { name: 'add'; args: number } | { name: 'say'; args: string }
    const seen: number[] = []
    const scenario: Scenario<Command, { sum: number }> = {
      peers: 1,
      untilMs: 100,
      faults: false,
      commands: () => [{ atMs: 1, pid: 1, name: 'add', args: 2 }],
      protocol: (_node, _local, commands) => commands.pipe(rx.map((one) => ({ sum: one.name === 'add' ? one.args : one.args.length }))),
      checks: (world) => world.trace.subscribe((event) => event.type === 'output' && seen.push(event.value.sum)),
    }
    // @ts-expect-error the arguments of another command
    void ({ ...scenario, commands: () => [{ atMs: 1, pid: 1, name: 'add', args: 'two' }] } satisfies typeof scenario)
    // @ts-expect-error another output
    void ({ ...scenario, protocol: () => rx.of('text') } satisfies typeof scenario)
    await explore({ scenario, seeds: 1, progress: false })
    expect(seen).toEqual([2])
  })

  it('are narrowed by byType', () => {
    type Message = { type: 'a' | 'b'; shared: number } | { type: 'c'; own: string } | 'word'
    const inbox = rx.EMPTY as rx.Observable<Envelope<Message>>
    inbox.pipe(byType('a')).subscribe(({ msg }) => expectTypeOf(msg.shared).toBeNumber())
    inbox.pipe(byType('c')).subscribe(({ msg }) => expectTypeOf(msg.own).toBeString())
    // @ts-expect-error no such message
    inbox.pipe(byType('d'))
    expect(() => (byType as () => unknown)()).toThrow('byType: types[0]')
  })
})
