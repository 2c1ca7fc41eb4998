/** How operators on the inbox end when their node closes. */
import { AsyncLocalStorage } from 'node:async_hooks'
import * as t from 'io-ts'
import { EMPTY, type Observable, bufferTime, catchError, mergeAll, of, retry, switchMap, takeUntil, tap } from 'rxjs'
import { afterEach, beforeEach, expect, it } from 'vitest'
import * as rx from '../../src/index.ts'
import { World } from '../node/world.ts'

let world: World
let node: rx.ClusterNode
let peer: rx.ClusterNode
beforeEach(() => {
  world = new World()
  ;[node, peer] = world.cluster(3) as [rx.ClusterNode, rx.ClusterNode]
})
afterEach(() => world.end())

/** Closes the node, and returns the notifications of a stream and of `closed` in their order. */
function eventsAtClose(stream: Observable<unknown>): string[] {
  const events: string[] = []
  node.closed.subscribe(() => events.push('closed'))
  stream.subscribe({
    next: () => events.push('value'),
    error: ({ code }) => events.push(code),
    complete: () => events.push('complete'),
  })
  world.run(100)
  void node.close()
  world.run(100)
  return events
}

const PENDING = Object.entries<() => Observable<unknown>>({
  quorum: () => node.inbox.pipe(rx.quorum(2)),
  majority: () => node.inbox.pipe(rx.majority(node.peers)),
  'majority that is retried': () => node.inbox.pipe(rx.majority(node.peers), retry(3)),
  'majority in a tapped round': () => of(1).pipe(switchMap(() => node.inbox.pipe(rx.majority(node.peers))), tap({ error() {} })),
  'majority on a channel': () => node.channel('votes').inbox.pipe(rx.majority([1, 2, 3])),
  'majority on a typed mailbox': () => rx.withSelf(rx.typed(node, t.string)).inbox.pipe(rx.majority(node.peers)),
})

it.each(PENDING)('takeUntil(closed) ends a pending %s quietly', (_, pending) => {
  expect(eventsAtClose(pending().pipe(takeUntil(node.closed)))).toEqual(['closed', 'complete'])
})

it.each(PENDING)('without takeUntil, a pending %s fails after closed', (_, pending) => {
  expect(eventsAtClose(pending())).toEqual(['closed', 'QUORUM_UNREACHABLE'])
})

it.each(PENDING)('the fallback of a pending %s comes before closed', (_, pending) => {
  const outcome = pending().pipe(catchError(() => of('lost')), takeUntil(node.closed))
  expect(eventsAtClose(outcome)).toEqual(['value', 'complete', 'closed'])
})

it('a catchError behind takeUntil(closed) gets the error too', () => {
  const outcome = node.inbox.pipe(rx.quorum(2), takeUntil(node.closed), catchError(() => of('lost')))
  expect(eventsAtClose(outcome)).toEqual(['value', 'complete', 'closed'])
})

it('the rest of a buffer can still form a quorum', () => {
  peer.outbox.next({ pid: 1, msg: 'yes' })
  const votes = node.inbox.pipe(bufferTime(60_000, world.scheduler), mergeAll())
  expect(eventsAtClose(votes.pipe(rx.quorum(1), takeUntil(node.closed)))).toEqual(['value', 'complete', 'closed'])
})

it('a source that ends before or after the streams of the node fails at once', () => {
  const early = node.inbox.pipe(takeUntil(node.closing), rx.quorum(1), takeUntil(node.closed))
  expect(eventsAtClose(early)).toEqual(['QUORUM_UNREACHABLE', 'closed'])
  const errors: unknown[] = []
  EMPTY.pipe(rx.quorum(1)).subscribe({ error: (error) => errors.push(error) })
  expect(errors).toHaveLength(1)
})

it('a held error arrives in the context of its subscriber', () => {
  const storage = new AsyncLocalStorage<string>()
  const stores: unknown[] = []
  storage.run('own', () => node.inbox.pipe(rx.quorum(1)).subscribe({ error: () => stores.push(storage.getStore()) }))
  eventsAtClose(EMPTY)
  storage.disable()
  expect(stores).toEqual(['own'])
})

const OTHERS = Object.entries<() => Observable<unknown>>({
  boundedMergeMap: () => node.inbox.pipe(rx.boundedMergeMap((envelope) => of(envelope), { bufSize: 1 })),
  dedupe: () => node.inbox.pipe(rx.dedupe(8)),
  detectFailures: () => node.inbox.pipe(rx.detectFailures({ scheduler: world.scheduler })),
  groupByPeer: () => node.inbox.pipe(rx.groupByPeer(node.peers), mergeAll()),
  replyWith: () => node.inbox.pipe(rx.replyWith(node, () => 1)),
})

it.each(OTHERS)('%s completes when the node closes', (_, stream) => {
  expect(eventsAtClose(stream())).toContain('complete')
})
