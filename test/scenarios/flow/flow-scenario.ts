/** Streams, services, topics and presence beside a store, with small limits that each seed draws. */
import * as t from 'io-ts'
import {
  EMPTY,
  Subject,
  filter,
  takeWhile,
  type Observable,
  catchError,
  defer,
  exhaustMap,
  finalize,
  ignoreElements,
  interval,
  map,
  merge,
  mergeMap,
  take,
  takeUntil,
  tap,
  timer,
} from 'rxjs'
import {
  type ClusterNode,
  type Envelope,
  type ErrorCode,
  boundedMergeMap,
  createValve,
  definePresence,
  defineRequest,
  defineStream,
  defineTopic,
  handle,
  isClusterError,
  listen,
  observe,
  oneOf,
  presence,
  publish,
  request,
  serve,
  track,
} from '../../../src/index.ts'
import { openStore } from '../../../src/raft.ts'
import { type Scenario, simStorage } from '../../../src/testing.ts'

const Count = defineStream({
  name: 'count',
  request: t.number,
  value: t.tuple([t.number, t.string]),
})
const Once = defineRequest({ name: 'once', request: t.string, reply: t.string })
const Beat = defineTopic({ name: 'beat', value: t.tuple([t.number, t.string]) })
const Here = definePresence({ name: 'here', value: t.number })
const EXPECTED: ErrorCode[] = ['PEER_DOWN', 'NOT_SERVED', 'OVERLOADED', 'REQUEST_TIMEOUT', 'CLOSED']
const UNTIL_MS = 75_000
const RECOVERY_MS = 50_000

/** What the checks read of one process. */
class State {
  sources = 0
  calls = 0
  readonly own = new Map<string, number>()
  readonly view = new Map<string, string>()
  /** By publisher, the last value; absent after a gap that was reported. */
  readonly heard = new Map<number, number>()
  published = -1
  isStopped = false
}
const states = new WeakMap<ClusterNode, State>()

const below = (count: number) => Math.floor(Math.random() * count)
const pick = <T>(...values: T[]) => values[below(values.length)] as T
const padding = () => 'x'.repeat(pick(0, 0, 40, 3_000))

function assert(holds: boolean, text: string): void {
  if (!holds) throw new Error(text)
}

function counted(state: State, key: 'sources' | 'calls', source: Observable<unknown>) {
  return defer(() => (state[key]++, source)).pipe(
    finalize(() => state[key]--),
    catchError((error) => {
      if (isClusterError(error, ...EXPECTED) || error.cause?.code === 'BUFFER_FULL') return EMPTY
      throw error
    }),
  ) as Observable<never>
}

function streams(node: ClusterNode, state: State, ticks: Observable<number>) {
  function* pulled(count: number): Generator<[number, string]> {
    state.sources++
    try {
      for (let index = 0; index < count; index++) yield [index, padding()]
    } finally {
      state.sources--
    }
  }
  const pushed = (count: number) =>
    counted(
      state,
      'sources',
      interval(pick(5, 400)).pipe(
        take(count),
        map((index) => [index, padding()]),
      ),
    )
  const open = () => {
    const [count, valve] = [pick(0, 1, 12, 1e9), createValve()]
    const options = {
      valve,
      demand: 1 + below(8),
      demandBytes: pick(1, 200, 1e6),
      graceMs: pick(0, 5_000, 12_000),
      idempotent: pick(true, false),
    }
    let next = 0
    const values = observe(
      node,
      pick<number | ReturnType<typeof oneOf>>(1, 2, 3, oneOf()),
      Count,
      count,
      options,
    ).pipe(
      tap({
        next: ([index]) => assert(index === next++, `value ${index} is out of order`),
        complete: () => assert(next === count, `completed after ${next} of ${count}`),
      }),
      boundedMergeMap(() => timer(200), { bufSize: 2, overflow: { pause: valve } }),
    )
    return counted(
      state,
      'calls',
      count > 12 ? values.pipe(takeUntil(timer(below(3_000)))) : values,
    )
  }
  const limits = { bufSize: 1 + below(20), concurrency: 1 + below(6) }
  return merge(
    serve(node, Count, ({ msg }) => (pick(true, false) ? pulled(msg) : pushed(msg)), limits),
    ticks.pipe(mergeMap(open)),
  )
}

function services(
  node: ClusterNode,
  state: State,
  ticks: Observable<number>,
  ran: (id: string) => void,
) {
  const run = ({ msg }: Envelope<string>) => (
    ran(msg),
    counted(state, 'sources', timer(below(1_000)).pipe(map(() => msg)))
  )
  const call = (tick: number) => {
    const id = `${node.incarnation} ${tick}`
    const reply = request(node, oneOf(pick({}, { key: id })), Once, id, { retry: below(2) })
    return counted(
      state,
      'calls',
      reply.pipe(tap(({ msg }) => assert(msg === id, 'the reply of another request'))),
    )
  }
  return merge(
    handle(node, Once, run, { offer: true, concurrency: 1 + below(3) }),
    ticks.pipe(mergeMap(call)),
  )
}

function topics(node: ClusterNode, state: State) {
  return merge(
    listen(node, Beat, 'beat.*', { missed: ({ pid }) => state.heard.delete(pid) }).pipe(
      tap(({ pid, msg: [value] }) => {
        const last = state.heard.get(pid) ?? value - 1
        assert(value === last + 1, `${value} of node ${pid} follows ${last} without a report`)
        state.heard.set(pid, value)
      }),
    ),
    interval(1_500).pipe(
      mergeMap(() => pick([0], [0, 0, 0, 0])),
      map((): [number, string] => [++state.published, state.isStopped ? '' : padding()]),
      publish(node, Beat, `beat.${node.pid}`),
    ),
  )
}

function presences(node: ClusterNode, { own, view }: State, ticks: Observable<number>) {
  const enter = (tick: number) => {
    const key = `${node.incarnation} ${tick}`
    return timer(0, 700).pipe(
      take(1 + below(3)),
      tap((value) => own.set(key, value)),
      track(node, Here, key),
      takeUntil(pick<Observable<unknown>>(EMPTY, timer(0), timer(below(5_000)))),
      finalize(() => own.delete(key)),
    )
  }
  const entries = presence(node, Here).pipe(
    mergeMap((update) =>
      update.type === 'state'
        ? update.entries.map((one) => ({ ...one, type: 'join' }))
        : update.changes,
    ),
    tap(({ type, ref, key, value }) => {
      assert(view.has(ref) !== (type === 'join'), `an unexpected ${type} of ${key}`)
      if (type === 'leave') view.delete(ref)
      else view.set(ref, `${key},${value}`)
    }),
  )
  return merge(entries, ticks.pipe(mergeMap(enter)))
}

export const flowScenario: Scenario = {
  peers: 3,
  minPeers: 3,
  untilMs: UNTIL_MS,
  recoveryMs: RECOVERY_MS,
  limits: { maxMessageBytes: 4_096, windowBytes: 8_192, bufBytes: 4_096, peerTimeoutMs: 9_000 },
  protocol: (node, local) => {
    const state = new State()
    states.set(node, state)
    const ticks = interval(900).pipe(takeWhile(() => !state.isStopped))
    const store = openStore(node, {
      group: 'beside',
      members: [1, 2, 3],
      storage: simStorage(local),
      heartbeatMs: 1_000,
      electionTimeoutMs: 5_000,
    })
    const writes = ticks.pipe(
      filter((tick) => tick % 8 === 0),
      exhaustMap((tick) => counted(state, 'calls', store.put('tick', tick))),
    )
    const ran = new Subject<string>()
    const work = [
      streams(node, state, ticks),
      services(node, state, ticks, (id) => ran.next(id)),
      topics(node, state),
      presences(node, state, ticks),
      writes,
    ]
    return merge(ran, merge(...work).pipe(ignoreElements()))
  },
  checks: (world, { healedMs }) => {
    const ran = new Set<unknown>()
    world.check('a request runs once', (trace) =>
      trace.pipe(
        mergeMap((event) =>
          event.type === 'output' && ran.size === ran.add(event.value).size
            ? [`${String(event.value)} ran twice`]
            : [],
        ),
      ),
    )
    if (healedMs === undefined) return
    const all = () =>
      world.pids
        .filter((pid) => world.alive(pid))
        .map((pid) => ({ pid, state: states.get(world.node(pid)) as State }))
    const sorted = (items: Iterable<unknown>) => [...items].map(String).toSorted().join(';')
    const eventually = (name: string, holds: (state: State) => boolean) =>
      world.eventually(name, RECOVERY_MS - 11_000, () => all().every(({ state }) => holds(state)))
    world.at(healedMs + 2_000, () => all().forEach(({ state }) => (state.isStopped = true)))
    world.at(healedMs + 10_000, () => {
      eventually(
        'calls end, and sources are torn down',
        ({ calls, sources }) => calls + sources === 0,
      )
      eventually(
        'views converge',
        ({ view }) =>
          sorted(view.values()) === sorted(all().flatMap(({ state }) => [...state.own])),
      )
      eventually('listeners catch up', ({ heard }) =>
        all().every(({ pid, state }) => (heard.get(pid) ?? -9) >= state.published - 4),
      )
    })
  },
}
