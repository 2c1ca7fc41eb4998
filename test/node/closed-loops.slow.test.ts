/** `repeat` and `retry` on the streams of a closed node end without a stack overflow or a busy loop. */
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as lib from '../../src/index.ts'
import { simulate } from '../../src/testing.ts'
import { News, Numbers, Online, Work, see, upTo } from '../services/flow/cluster.ts'
import { withGroup } from '../raft/store/simulated-group.ts'
import { type Replica, type ReplicatedStore, updateOnce } from '../../src/raft.ts'
import { LateSubscriptions } from '../../src/common/runtime/late-subscriptions.ts'
import { VirtualClock } from '../../src/testing/simulation/time/virtual-clock.ts'
import { VirtualScheduler } from '../../src/testing/simulation/time/virtual-scheduler.ts'
import '../support/refuse-warnings.ts'

type Sources<Of> = Record<string, (of: Of) => rx.Observable<unknown>>
const hello = { pid: 2, msg: 'hi' }

const OF_A_NODE: Sources<lib.ClusterNode> = {
  inbox: (node) => node.inbox,
  outbox: (node) => node.outbox,
  peers: (node) => node.peers,
  links: (node) => node.links,
  events: (node) => node.events,
  deadLetters: (node) => node.deadLetters,
  closing: (node) => node.closing,
  closed: (node) => node.closed,
  'takeUntil(closing)': (node) => rx.NEVER.pipe(rx.takeUntil(node.closing)),
  ready: (node) => node.ready(),
  bound: (node) => node.bound(),
  deliver: (node) => node.deliver(hello),
  'a broadcast': (node) => node.deliver({ ...hello, pid: lib.BROADCAST }),
  askMembers: (node) => node.askMembers({ endpoint: 'tcp://node-2:7000' }),
  "a channel's inbox": (node) => node.channel('a').inbox,
  "a channel's links": (node) => node.channel('a').links,
  "a channel's ready": (node) => node.channel('a').ready(),
  "a channel's deliver": (node) => node.channel('a').deliver(hello),
  'deliver to itself': (node) => lib.withSelf(node).deliver({ ...hello, pid: 1 }),
  'a plain request': (node) => lib.request(node, hello),
  'a request by pid': (node) => lib.request(node, 2, Work, 1),
  'a request to itself': (node) => lib.request(node, 1, Work, 1),
  'a request to oneOf': (node) => lib.request(node, lib.oneOf(), Work, 1),
  handle: (node) => lib.handle(node, Work, () => 1, { offer: true }),
  replyWith: (node) => node.inbox.pipe(lib.replyWith(node, () => 1)),
  serve: (node) => lib.serve(node, Numbers, () => [1], { until: node.closing }),
  observe: (node) => lib.observe(node, 2, Numbers, 1),
  listen: (node) => lib.listen(node, News),
  publish: (node) => rx.NEVER.pipe(lib.publish(node, News, 'a')),
  presence: (node) => lib.presence(node, Online),
  track: (node) => rx.of(1).pipe(lib.track(node, Online, 'a')),
  providers: (node) => lib.providers(node, Work),
  synced: (node) => lib.synced(node),
  onOneNode: (node) => lib.onOneNode(node, 'job', () => rx.timer(100)),
}

const OF_A_STORE: Sources<ReplicatedStore> = {
  put: (store) => store.put('a', 1),
  get: (store) => store.get('a'),
  list: (store) => store.list(''),
  update: (store) => store.update('a', () => 1),
  updateOnce: (store) => updateOnce(store, { key: 'a', requestId: 'b' }, () => 1),
  deletePrefix: (store) => store.deletePrefix('a'),
  watch: (store) => store.watch(''),
  watchAll: (store) => store.watchAll(''),
  watchMap: (store) => store.view('a').watchMap(),
  lease: (store) => store.lease(1_000),
  lock: (store) => store.lock('a', { ttlMs: 1_000 }),
  singleton: (store) => store.singleton('a', () => rx.NEVER),
  closing: (store) => store.closing,
  status: ({ replica }) => replica.status,
  applied: ({ replica }) => (replica as Replica<unknown, never, unknown>).applied,
  read: ({ replica }) => (replica as Replica<unknown, never, unknown>).read(() => 1),
  transfer: ({ replica }) => replica.transfer(),
  snapshot: ({ replica }) => replica.snapshot(),
}

const LOOPS = 400

/** Subscribes again at each end, and notes the deepest stack. */
function loop(source: () => rx.Observable<unknown>) {
  const seen = { count: 0, longestRun: 0, run: 0 }
  const attempt = rx.defer(() => {
    if (seen.run++ === 0) rx.asapScheduler.schedule(() => (seen.run = 0))
    seen.longestRun = Math.max(seen.longestRun, seen.run)
    seen.count++
    return source()
  })
  const ended = attempt.pipe(rx.catchError(() => rx.EMPTY))
  ended.pipe(rx.repeat(LOOPS)).subscribe()
  return seen
}

describe('a loop on a closed node leaves the stack after about 100 rounds', () => {
  it.each(Object.entries(OF_A_NODE))('%s', (_, source) =>
    simulate({ peers: 2, connected: true }, (world) => {
      world.as(1, (node) => void node.close())
      world.run(3_000)
      const seen = world.as(1, (node) => loop(() => source(node)))
      world.run(10)
      expect([seen.count, seen.longestRun <= 201]).toEqual([LOOPS, true])
    }),
  )

  it('the calls of a store and its replica', () =>
    withGroup({}, ({ world, stores }) => {
      world.as(1, (node) => void node.close())
      world.run(6_000)
      for (const [name, source] of Object.entries(OF_A_STORE)) {
        const seen = world.as(1, () => loop(() => source(stores.get(1)!)))
        world.run(10)
        expect([name, seen.count, seen.longestRun <= 201]).toEqual([name, LOOPS, true])
      }
    }))
})

describe('a loop that runs while its node closes', () => {
  const WAITING = ['inbox', 'peers', 'closing', 'handle', 'serve', 'listen', 'track', 'onOneNode']

  it.each(WAITING)('%s', (name) =>
    simulate({ peers: 2, connected: true }, (world) => {
      const seen = world.as(1, (node) => loop(() => OF_A_NODE[name]!(node)))
      world.run(50)
      world.as(1, (node) => void node.close())
      world.run(3_000)
      expect([seen.count, seen.longestRun <= 201]).toEqual([LOOPS, true])
    }),
  )
})

it('500 late subscribers that do not loop end at once', () =>
  simulate({ peers: 1 }, (world) => {
    world.as(1, (node) => void node.close())
    world.run(100)
    const ends = world.as(1, (node) => upTo(500).map(() => see(node.closing).end))
    expect(new Set(ends)).toEqual(new Set(['complete']))
  }))

it('an endless loop warns once, goes on at an idle pace, and does not delay others', () => {
  const clock = new VirtualClock()
  const [warnings, idle]: [string[], (() => void)[]] = [[], []]
  const environment = {
    scheduler: new VirtualScheduler(clock),
    random: () => 0,
    monotonicMs: () => 0,
    microtask: (work: () => void) => void clock.at(0, work),
    idleTimer: (work: () => void) => void idle.push(work),
    warn: (message: string) => void warnings.push(message),
  }
  const late = new LateSubscriptions(environment, 1)
  const ended = new rx.Observable((subscriber) => late.end(() => subscriber.complete()))
  ended.pipe(rx.repeat()).subscribe()
  for (const _ of upTo(2)) {
    while (clock.step(0));
    expect([idle.length, see(ended).end]).toEqual([1, 'complete'])
    idle.pop()!()
  }
  expect(warnings).toEqual([expect.stringContaining('node 1 is closed')])
})
