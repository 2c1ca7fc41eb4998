/** Replies to requests: they pass the inbox, its buffer and its pauses. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import {
  type Observable,
  Subject,
  type Subscription,
  concatMap,
  delay,
  filter,
  ignoreElements,
  map,
  mergeMap,
  of,
  range,
  take,
  tap,
  timer,
} from 'rxjs'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { ClusterNode } from '../../../src/node/cluster-node.ts'
import { World } from '../world.ts'
import { boundedMergeMap } from '../../../src/operators/bounded-merge-map.ts'
import { collect } from '../collect.ts'
import { replyWith } from '../../../src/services/requests/reply-with.ts'
import { reply } from '../../../src/common/model/reply.ts'
import { request } from '../../../src/services/requests/request.ts'
import { simulate } from '../../../src/testing.ts'

let world: World
beforeEach(() => {
  world = new World()
})
afterEach(() => world.end())

const ask = (node: ClusterNode, msg: unknown): Observable<unknown> =>
  request(node, { pid: 2, msg }, { scheduler: world.scheduler, timeoutMs: 60_000 }).pipe(
    map((envelope) => envelope.msg),
  )

/** Node 2 replies to each question with its message. */
function echo(node: ClusterNode): void {
  node.inbox.pipe(replyWith(node, ({ msg }) => [msg])).subscribe()
}

describe('a reply that a request waits for', () => {
  it('comes while the buffer in front of it is full, and nothing has subscribed', () => {
    const two = world.open(2, [1, 2])
    const one = world.open(1, [1, 2], { bufSize: 10 })
    echo(two)
    world.run(1_000)
    for (let msg = 0; msg < 50; msg++) two.outbox.next({ pid: 1, msg })
    world.run(1_000)
    expect(one.stats().received).toBe(10)
    const replies = collect(ask(one, 'first'))
    world.run(1_000)
    const more = collect(ask(one, 'second'))
    world.run(1_000)
    expect([...replies, ...more]).toEqual(['first', 'second'])
    const received = collect(one.inbox)
    world.run(1_000)
    expect(received.map(({ msg }) => msg)).toEqual(Array.from({ length: 50 }, (_, msg) => msg))
    expect(one.stats()).toMatchObject({ received: 52, unobserved: 0 })
    expect(two.stats()).toMatchObject({ sent: 52, delivered: 52, inFlight: 0 })
  })

  it('passes a pause, and what it overtook comes once and in order', () => {
    const [one, two] = world.cluster(2) as [ClusterNode, ClusterNode]
    echo(two)
    const received = collect(one.inbox)
    world.run(10)
    const paused = one.pause()
    two.outbox.next({ pid: 1, msg: 'a' })
    const first = collect(ask(one, 1))
    world.run(20)
    two.outbox.next({ pid: 1, msg: 'b' })
    const second = collect(ask(one, 2))
    world.run(20)
    expect([first, second, received]).toEqual([[1], [2], []])
    // The replies are settled, and what they overtook is not.
    expect(two.stats()).toMatchObject({ delivered: 2, inFlight: 2 })
    paused.unsubscribe()
    world.run(20)
    expect(received.map(({ msg }) => msg)).toEqual(['a', 'b'])
    expect(two.stats()).toMatchObject({ sent: 4, delivered: 4, inFlight: 0 })
    expect(one.stats()).toMatchObject({ received: 4, unobserved: 0, pauses: 0 })
  })

  it('passes a pause as often as it is asked for: the asked peer keeps its credit', () => {
    const [one, two] = world.cluster(2) as [ClusterNode, ClusterNode]
    echo(two)
    one.inbox.subscribe()
    world.run(10)
    one.pause()
    world.run(5_000)
    for (let round = 0; round < 20; round++) {
      const replies = collect(ask(one, round))
      world.run(1_000)
      expect(replies).toEqual([round])
    }
    expect(two.stats()).toMatchObject({ delivered: 20, inFlight: 0 })
    // Without a request there is no credit again.
    two.outbox.next({ pid: 1, msg: 'held' })
    world.run(1_000)
    expect(two.stats().peers.get(1)).toMatchObject({ queued: 1, unacknowledged: 0 })
  })

  it('passes any number of times what is pending, and the window does not count it', () => {
    const [one, two] = world.cluster(2, { windowBytes: 1_000 }) as [ClusterNode, ClusterNode]
    echo(two)
    const received = collect(one.inbox)
    const paused = one.pause()
    two.outbox.next({ pid: 1, msg: 'pending' })
    const replies = collect(
      range(100).pipe(concatMap((round) => ask(one, [round, new Uint8Array(500)]))),
    )
    world.run(10_000)
    expect([replies.length, received.length]).toEqual([100, 0])
    expect(two.stats()).toMatchObject({ delivered: 100, inFlight: 1 })
    paused.unsubscribe()
    world.run(100)
    expect(received.map(({ msg }) => msg)).toEqual(['pending'])
    expect(two.stats()).toMatchObject({ delivered: 101, inFlight: 0 })
  })

  it('belongs to the application at once, which may transfer it: what is pending stays whole', { tags: 'slow' }, () => {
    const [one, two] = world.cluster(2) as [ClusterNode, ClusterNode]
    const received = collect(one.inbox)
    const forwarded = collect(two.inbox)
    let paused: Subscription | undefined
    one.inbox.subscribe(() => (paused ??= one.pause()))
    const large = new Uint8Array(40_000).fill(1)
    two.inbox.pipe(take(1)).subscribe((question) => {
      for (const msg of ['a', large]) two.outbox.next({ pid: 1, msg })
      two.outbox.next(reply(question, large))
      for (const msg of ['b', large]) two.outbox.next({ pid: 1, msg })
    })
    ask(one, '?').subscribe((msg) => {
      one.outbox.next({ pid: 2, msg, transfer: [(msg as Uint8Array).buffer] })
      expect(msg).toHaveLength(0)
    })
    world.run(100)
    expect(received).toHaveLength(1)
    paused?.unsubscribe()
    world.run(100)
    expect(forwarded.map(({ msg }) => msg)).toEqual(['?', large])
    expect(received.map(({ msg }) => msg)).toEqual(['a', large, 'b', large])
  })

  it('is not emitted by the inbox, and neither is a second one', () => {
    const [one, two] = world.cluster(2) as [ClusterNode, ClusterNode]
    two.inbox.subscribe((question) => {
      two.outbox.next(reply(question, 'yes'))
      two.outbox.next(reply(question, 'really'))
    })
    const received = collect(one.inbox)
    const replies = collect(ask(one, '?'))
    world.run(100)
    expect([replies, received]).toEqual([['yes'], []])
    expect(one.stats()).toMatchObject({ received: 2, lateReplies: 1 })
  })

  it('goes to every request with its msgId', () => {
    const [one, two] = world.cluster(2) as [ClusterNode, ClusterNode]
    two.inbox.pipe(replyWith(two, ({ msg }) => [msg])).subscribe()
    const options = { scheduler: world.scheduler }
    const both = [1, 2].map(() =>
      collect(request(one, { pid: 2, msgId: 7, msg: 'same' }, options).pipe(map(({ msg }) => msg))),
    )
    world.run(100)
    expect(both).toEqual([['same'], ['same']])
  })

  it('fails with CLOSED when its node closes', async () => {
    const [one] = world.cluster(2) as [ClusterNode, ClusterNode]
    let error: unknown
    ask(one, '?').subscribe({ error: (reason: unknown) => (error = reason) })
    const closed = one.close()
    world.run(10_000)
    await closed
    expect(error).toMatchObject({ code: 'CLOSED' })
  })

  it('fails with CLOSED after its node has closed, and is not retried for ever', async () => {
    const [one] = world.cluster(2) as [ClusterNode, ClusterNode]
    const closed = one.close()
    world.run(10_000)
    await closed
    let error: unknown
    const options = { scheduler: world.scheduler, retry: { count: Infinity, baseMs: 1 } }
    request(one, { pid: 2, msg: '?' }, options).subscribe({
      error: (reason: unknown) => (error = reason),
    })
    expect(error).toMatchObject({ code: 'CLOSED' })
  })
})

describe('a reply that comes after the timeout', () => {
  it.each([0, 20])('is dropped and counted: %s messages in front fill the buffer', { tags: 'slow' }, (count) => {
    const late: unknown[] = []
    const onLate = (message: unknown): unknown => late.push(message)
    const two = world.open(2, [1, 2])
    const one = world.open(1, [1, 2], { bufSize: 10, windowBytes: 1_000 })
    const { scheduler } = world
    const answer = ({ msg }: { msg: unknown }): Observable<unknown> =>
      of(new Uint8Array(300)).pipe(delay(Number(msg), scheduler))
    two.inbox.pipe(replyWith(two, answer)).subscribe()
    world.run(100)
    for (let msg = 0; msg < count; msg++) two.outbox.next({ pid: 1, msg })
    subscribe('rx-cluster:late-reply', onLate)
    for (let round = 0; round < 100; round++) {
      const options = { timeoutMs: 50, scheduler }
      request(one, { pid: 2, msg: 100 }, options).subscribe({ error: () => undefined })
      world.run(60)
    }
    world.run(1_000)
    unsubscribe('rx-cluster:late-reply', onLate)
    expect([one.stats().lateReplies, late.length]).toEqual([100, 100])
    expect(late[0]).toMatchObject({ mailbox: one, envelope: { pid: 2 } })
    const replies = collect(ask(one, 0))
    world.run(100)
    expect(replies).toHaveLength(1)
  })

  it('is one for the inbox where its msgId was sent again without a request', () => {
    const [one, two] = world.cluster(2) as [ClusterNode, ClusterNode]
    two.inbox.pipe(replyWith(two, ({ msg }) => [msg])).subscribe()
    const received = collect(one.inbox)
    const replies = collect(
      request(one, { pid: 2, msgId: 7, msg: 'a' }, { scheduler: world.scheduler }),
    )
    world.run(100)
    one.outbox.next({ pid: 2, msgId: 7, msg: 'b' })
    world.run(100)
    expect([...replies, ...received].map(({ msg }) => msg)).toEqual(['a', 'b'])
  })
})

describe('two members that both reply', () => {
  it('do not reply to replies, not even to late ones', () => {
    const [one, two] = world.cluster(2) as [ClusterNode, ClusterNode]
    const mayReply = new Subject<string>()
    one.inbox.pipe(replyWith(one, () => ['fine'])).subscribe()
    two.inbox.pipe(replyWith(two, () => mayReply)).subscribe()
    const options = { timeoutMs: 50, scheduler: world.scheduler }
    const failed: unknown[] = []
    request(one, { pid: 2, msg: 'how are you?' }, options).subscribe({
      error: ({ code }: { code: string }) => failed.push(code),
    })
    world.run(100)
    mayReply.next('fine, but late')
    world.run(10_000)
    expect(failed).toEqual(['REQUEST_TIMEOUT'])
    expect([one.stats().sent, two.stats().sent]).toEqual([1, 1])
  })
})

describe('work that asks while the inbox is paused', () => {
  it('gets its replies, so that the pause ends', () => {
    const rows: unknown[] = []
    const protocol = (node: ClusterNode): Observable<unknown> => {
      if (node.pid === 3) {
        const row = ({ msg }: { msg: unknown }) => of(`row ${(msg as { row: number }).row}`)
        return node.inbox.pipe(replyWith(node, row), ignoreElements())
      }
      if (node.pid === 1) {
        return timer(1).pipe(
          mergeMap(() => Array.from({ length: 10 }, (_, job) => ({ pid: 2, msg: { job } }))),
          tap((envelope) => node.outbox.next(envelope)),
          ignoreElements(),
        )
      }
      const work = ({ msg }: { msg: unknown }): Observable<unknown> =>
        request(node, { pid: 3, msg: { row: (msg as { job: number }).job } })
      return node.inbox.pipe(
        filter(({ msg }) => (msg as { job?: number }).job !== undefined),
        boundedMergeMap(work, { bufSize: 2, overflow: { pause: node } }),
        map((row) => rows.push((row as { msg: unknown }).msg)),
        ignoreElements(),
      )
    }
    simulate({ peers: 3, connected: true, protocol }, (cluster) => cluster.run(100))
    expect(rows).toEqual(Array.from({ length: 10 }, (_, job) => `row ${job}`))
  })
})
