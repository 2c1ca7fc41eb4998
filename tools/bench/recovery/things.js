/** The things of which an application has thousands. Node 1 holds them, and node 2 is their other end. */
import {
  library as rx,
  loadIntegrations,
  loadRaft,
  requireOfBuild,
  rxjs,
} from '../runner/adapters.js'

const { NEVER, concat, defer, filter, finalize, map, merge, of, startWith } = rxjs
const { connectStore, fileStorage, openStore } = await loadRaft()
const { createAdapter } = await loadIntegrations()
const { Server } = requireOfBuild('socket.io')

const anything = () => true
const Devices = rx.defineTopic({ name: 'devices', value: anything, retain: 1 })
const News = rx.defineTopic({ name: 'news', value: anything })
const Ticker = rx.defineStream({ name: 'ticker', request: anything, value: anything })
const Poll = rx.defineRequest({ name: 'poll', request: anything, reply: anything })
const Online = rx.definePresence({ name: 'online', value: anything })
const GROUP = { group: 'store', members: [2] }
/** Shorter than a stall or an outage, so that those end every lease. */
const TTL_MS = 12_000
/** Once in each stall, outage or crash. */
const TICK_MS = 23_000
/** Longer than a whole run. */
const PATIENT = { timeoutMs: 600_000 }
const LASTING = { ttlMs: 600_000 }

/**
 * @typedef {import('../../../src/index.ts').ClusterNode} Node
 * @typedef {import('rxjs').Observable<unknown>} Work
 * @typedef {import('../../../src/raft.ts').Store} Store
 * @typedef {object} Kind
 * @property {(node: Node) => (index: number) => Work} hold starts node 1. Each thing emits once it works
 * @property {(node: Node, count: number) => Work} serve starts each other node
 */

/** @type {(count: number, work: (index: number) => unknown) => Work} */
const eachOf = (count, work) => rxjs.range(0, count).pipe(map(work))

/** @type {(node: Node, periodMs: number) => Work} */
const ticksOf = (node, periodMs) => rxjs.interval(periodMs).pipe(rxjs.takeUntil(node.closing))

/** @type {Kind['serve']} */
const writeDevices = (node, count) =>
  eachOf(node.pid === 2 ? count : 0, (index) => rx.publishOne(node, Devices, `d${index}.t`, 1))

/** @type {Kind['hold']} */
const listenToDevice = (node) => (index) => rx.listen(node, Devices, `d${index}.*`)

/** @type {Kind['serve']} */
const neverAnswer = (node) =>
  node.pid === 2
    ? rx.handle(node, Poll, () => NEVER, { offer: true, concurrency: Infinity })
    : NEVER

/**
 * @param {(store: Store, index: number, ticks: Work) => Work} open `ticks` emits to all things at once
 * @param {(store: Store, index: number) => Work} [write] what the member does for each thing at each tick
 * @returns {Kind}
 */
const ofStore = (open, write) => ({
  hold(node) {
    const store = connectStore(node, GROUP)
    const ticks = ticksOf(node, TICK_MS).pipe(rxjs.share())
    return (index) => open(store, index, ticks)
  },
  serve(node, count) {
    if (node.pid !== 2) return NEVER
    const store = openStore(node, { ...GROUP, storage: fileStorage('store') })
    const writes = eachOf(write ? count : 0, (index) => write(store, index)).pipe(rxjs.mergeAll())
    return ticksOf(node, TICK_MS).pipe(rxjs.mergeMap(() => writes))
  },
})

/** @type {(node: Node) => import('socket.io').Namespace} */
const namespaceOf = (node) => new Server({ adapter: createAdapter(node, { missed() {} }) }).sockets

/** @type {Record<string, Kind>} */
export const KINDS = {
  maps: {
    hold: (node) => (index) =>
      rx.retainedMap(node, Devices, `d${index}.*`).pipe(filter(({ values }) => values.size > 0)),
    serve: (node, count) => merge(rx.retainedMap(node, Devices), writeDevices(node, count)),
  },
  listeners: {
    hold: (node) => (index) => rx.listen(node, News, `user${index}.*`).pipe(startWith(0)),
    serve: (node) => ticksOf(node, 1_000).pipe(map((n) => rx.publishOne(node, News, 'user0.a', n))),
  },
  'retained-listeners': {
    hold: listenToDevice,
    serve: (node, count) =>
      merge(eachOf(count, listenToDevice(node)).pipe(rxjs.mergeAll()), writeDevices(node, count)),
  },
  streams: {
    hold: (node) => (index) => rx.observe(node, rx.oneOf({ key: `${index}` }), Ticker, index),
    serve: (node) => (node.pid === 2 ? rx.serve(node, Ticker, () => concat(of(0), NEVER)) : NEVER),
  },
  calls: {
    hold: (node) => (index) =>
      rx.request(node, rx.oneOf(), Poll, index, PATIENT).pipe(startWith(0)),
    serve: neverAnswer,
  },
  'calls-by-pid': {
    hold: (node) => (index) => rx.request(node, 2, Poll, index, PATIENT).pipe(startWith(0)),
    serve: neverAnswer,
  },
  presence: {
    hold: (node) => (index) => of(index).pipe(rx.track(node, Online, `u${index}`), startWith(0)),
    serve: (node) => rx.presenceList(node, Online),
  },
  'presence-watchers': {
    hold: (node) => (index) => rx.presenceList(node, Online, { key: `u${index}` }),
    serve: (node, count) =>
      eachOf(node.pid === 2 ? count : 0, (index) =>
        of(index).pipe(rx.track(node, Online, `u${index}`)),
      ).pipe(rxjs.mergeAll()),
  },
  rooms: {
    hold(node) {
      const { adapter, sockets } = namespaceOf(node)
      return (index) =>
        defer(() => {
          const id = `socket${index}`
          sockets.set(id, { id, client: { writeToEngine() {} } })
          adapter.addAll(id, new Set([id, `room${index}`]))
          return concat(of(0), NEVER).pipe(finalize(() => adapter.delAll(id)))
        })
    },
    serve(node, count) {
      const namespace = namespaceOf(node)
      const greet = () => eachOf(count, (index) => namespace.to(`room${index}`).emit('hello'))
      return node.pid === 2 ? ticksOf(node, TICK_MS).pipe(rxjs.mergeMap(greet)) : NEVER
    },
  },
  watches: ofStore(
    (store, index) => store.watchMap(`user/${index}/`),
    (store, index) => store.put(`user/${index}/seen`, true),
  ),
  leases: ofStore((store) => store.lease(TTL_MS)),
  'waiting-locks': ofStore((store) => store.lock('job', { ttlMs: TTL_MS }).pipe(startWith(0))),
  'locked-jobs': ofStore((store, index, ticks) =>
    store
      .withLock(`job${index}`, () => ticks.pipe(rxjs.take(1)), LASTING)
      .pipe(rxjs.repeat(), startWith(0)),
  ),
  'lock-tries': ofStore((store, _, ticks) => {
    const attempt = store.withLock('job', () => rxjs.timer(1_000), { ...LASTING, waitMs: 0 })
    return ticks.pipe(
      rxjs.exhaustMap(() => rxjs.onErrorResumeNext(attempt)),
      startWith(0),
    )
  }),
}
