/** A process of `visible`: a service, a consumer, two replicas, and a caller of all of them. */
import fs, { appendFileSync, statfsSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import {
  EMPTY,
  NEVER,
  catchError,
  exhaustMap,
  interval,
  map,
  merge,
  mergeMap,
  retry,
  takeUntil,
  timer,
} from 'rxjs'
import { serveDashboard } from '../../../dist/dashboard.js'
import * as rx from '../../../dist/index.js'
import { connectStore, fileStorage, openReplica, openStore } from '../../../dist/raft.js'
import { disconnect, serveCommands, settings } from '../../harness/child-commands.js'

const MEMBERS = [1, 2, 3]
const isNumber = (value) => typeof value === 'number'
const Price = rx.defineRequest({ name: 'price', request: isNumber, reply: isNumber })
const Ticks = rx.defineStream({ name: 'ticks', request: isNumber, value: isNumber })

const Orders = rx.defineTopic({ name: 'orders', value: isNumber })
const Frames = rx.defineTopic({ name: 'frames', value: (value) => value instanceof Uint8Array })
const NewOrders = rx.defineTopic({ name: 'orders', value: (value) => typeof value === 'string' })

const { pid, config, folder } = settings
const node = await rx.createNode(config, pid)
const planted = new Set()
// A tenth of the calls end with it, which must look healthy.
rx.expectErrors(node, ['NOT_FOUND'])
const untilClosing = takeUntil(node.closing)
const machine = {
  initial: () => ({ total: 0 }),
  apply: (state, by) => (state.total += planted.has('diverging') ? by - 1 : by),
  hash: ({ total }) => total,
}
const on = (group) => ({ group, members: MEMBERS, storage: fileStorage(join(folder, group)) })
// A twin has no folder.
const store = folder && openStore(node, { ...on('stock'), maxStoreBytes: 8_000_000 })
const replica = folder && openReplica(node, { ...on('total'), machine })

/** @param {{ msg: number }} request */
function price({ msg }) {
  if (planted.has('failing') && msg % 2 === 0) {
    throw Object.assign(new Error('the database does not answer'), { code: 'NO_DATABASE' })
  }
  if (msg % 10 === 1) throw Object.assign(new Error('no such item'), { code: 'NOT_FOUND' })
  return timer(planted.has('slow') ? 3_000 : Math.random() * 20).pipe(map(() => msg))
}

/** @param {number} ms */
function block(ms) {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}

/** Repeats a call. The metrics count its errors. @type {(ms: number, flatten: any, call: (count: number) => any) => any} */
const every = (ms, flatten, call) =>
  interval(ms).pipe(flatten((count) => call(count).pipe(catchError(() => EMPTY))))

function load() {
  const send = () => {
    if (node.links.value.get(3)?.state !== 'up') return
    for (let count = 0; count < 20; count++) node.outbox.next({ pid: 3, msg: count, ttlMs: 20_000 })
  }
  const invoice = () => (planted.has('holding') ? NEVER : timer(20))
  merge(
    every(25, mergeMap, (count) =>
      rx.request(node, rx.oneOf({ key: `${count}` }), Price, count, { retry: 2 }),
    ),
    every(100, exhaustMap, (count) => store.put(`item/${count % 10}`, count)),
    every(200, exhaustMap, () => replica.propose(5)),
    every(300, exhaustMap, () => store.withLock('invoice', invoice)),
    store.singleton('report', () => NEVER),
    interval(200).pipe(rx.publish(node, Orders, 'eu')),
    rx.observe(node, (pid % MEMBERS.length) + 1, Ticks, 0).pipe(retry({ delay: 100 })),
    pid === 1 ? interval(100).pipe(map(send)) : EMPTY,
  )
    .pipe(untilClosing)
    .subscribe()
}

/** Takes the space of the disk as fast as the replicas free it. @param {{ leftBytes: number }} details */
function fill({ leftBytes }) {
  const take = () => {
    const { bavail, bsize } = statfsSync(folder)
    try {
      appendFileSync(join(folder, 'filler'), Buffer.alloc(Math.max(0, bavail * bsize - leftBytes)))
    } catch (error) {
      if (error.code !== 'ENOSPC') throw error
    }
  }
  take()
  if (leftBytes > 0) return
  interval(10).subscribe(take)
  // The log has taken some space in advance.
  every(50, mergeMap, (count) =>
    store.put(`large/${count % 40}`, new Uint8Array(100_000)),
  ).subscribe()
}

/** What goes wrong from now on. @type {Record<string, () => import('rxjs').Observable<unknown>>} */
const TROUBLES = {
  'full-store': () =>
    every(50, exhaustMap, (count) => store.put(`large/${count}`, new Uint8Array(200_000))),
  'failing-job': () =>
    store
      .singleton('cleanup', () => Promise.reject(new Error('no database')))
      .pipe(retry({ delay: 500 })),
  'deaf-job': () => store.singleton('sweep', () => new Promise(() => {})).pipe(takeUntil(timer(2_000))),
  'next-job': () => store.singleton('sweep', () => NEVER),
  'new-schema': () => rx.listen(node, NewOrders, '>', { rejected: () => {} }),
  'short-lock': () =>
    every(100, exhaustMap, () =>
      store.withLock('export', () => timer(10).pipe(map(() => block(350)), mergeMap(() => NEVER)), { ttlMs: 300 }),
    ),
  'short-ttl': () =>
    interval(20).pipe(map((msg) => node.outbox.next({ pid: 3, msg, ttlMs: 100 }))),
  'hand-over': () => every(700, exhaustMap, () => store.replica.transfer()),
  'wrong-group': () => connectStore(node, { group: 'stokc', members: [1, 2] }).watch(''),
  'flood-topic': () =>
    interval(20).pipe(
      mergeMap(() => Array.from({ length: 4 }, () => new Uint8Array(200_000))),
      rx.publish(node, Frames, 'eu'),
    ),
  'slow-listener': () => rx.listen(node, Frames).pipe(map(() => block(25))),
  'slow-disk': () => {
    const { fdatasync } = fs
    fs.fdatasync = (descriptor, done) => void setTimeout(() => fdatasync(descriptor, done), 600)
    syncBuiltinESMExports()
    return EMPTY
  },
  'short-blocks': () => interval(3_000).pipe(map(() => block(1_600))),
}

merge(
  serveDashboard(node, { name: 'shop' }),
  rx.handle(node, Price, price, { offer: true, until: node.closing }),
  rx.serve(node, Ticks, () => interval(200)),
  rx.listen(node, Orders),
  node.deadLetters,
  replica?.events ?? EMPTY,
  node.inbox.pipe(
    rx.boundedMergeMap(() => (planted.has('consuming') ? timer(100) : EMPTY), {
      concurrency: 1,
      bufSize: 100,
      overflow: { pause: node },
    }),
  ),
  interval(500).pipe(
    untilClosing,
    map(() => planted.has('blocked') && block(2_000)),
  ),
).subscribe()

serveCommands({
  load,
  fill,
  plant: ({ problem }) => {
    planted.add(problem)
    TROUBLES[problem]?.().pipe(untilClosing).subscribe()
  },
  problems: () => rx.health(node).problems?.map(({ text }) => text) ?? [],
  move: (peer) => node.addPeer(peer),
  metrics: () => rx.metricsText(node),
  isReady: () => rx.health(node).ready,
  report: () => rx.health(node),
  close: async () => {
    await node.close()
    disconnect()
  },
})
