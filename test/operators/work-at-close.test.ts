/** A node's close waits for the work that `boundedMergeMap` and `replyWith` have taken. */
import { NEVER, type ObservableInput, concat, firstValueFrom, interval, of, take, takeUntil, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../src/index.ts'
import { openStore } from '../../src/raft.ts'
import { type AsyncWorld, type Protocol, simStorage, simulateAsync } from '../../src/testing.ts'
import { upTo } from '../services/flow/cluster.ts'
import { warningsOf } from '../services/flow/warnings-of.ts'

type Node = rx.ClusterNode
type MailboxOf = (node: Node) => Node | rx.Channel

const sleep = (ms: number) => firstValueFrom(timer(ms))
const pair = (protocol: Protocol, body: (world: AsyncWorld) => Promise<void>) =>
  simulateAsync({ peers: 2, connected: true, protocol: (node, local) => (node.pid === 2 ? protocol(node, local) : undefined) }, body)

/** Closes node 2, and returns how long that has taken. */
async function close(world: AsyncWorld): Promise<number> {
  const startMs = world.nowMs
  await world.as(2, (node) => node.close())
  return world.nowMs - startMs
}

describe('the queue of boundedMergeMap', () => {
  const bounded = (node: Node, job: (msg: unknown) => ObservableInput<unknown>, source: Node | rx.Channel = node) =>
    source.inbox.pipe(rx.boundedMergeMap(({ msg }) => job(msg), { bufSize: 100, overflow: { pause: source } }))
  const send = (world: AsyncWorld, count: number, mailboxOf: MailboxOf = (node) => node) =>
    world.as(1, (node) => upTo(count).forEach((msg) => mailboxOf(node).outbox.next({ pid: 2, msg })))

  it.each<[string, MailboxOf]>([
    ['the node', (node) => node],
    ['a channel', (node) => node.channel('jobs')],
  ])('runs each envelope once across a restart, if it pauses %s', (_, mailboxOf) => {
    const done: unknown[] = []
    return pair(
      (node) => bounded(node, (msg) => sleep(10).then(() => done.push(msg)), mailboxOf(node)),
      async (world) => {
        send(world, 300, mailboxOf)
        await world.sleep(200)
        expect(await close(world)).toBeLessThan(1_100)
        world.inject('restart 2')
        await world.sleep(10_000)
        expect(done).toEqual(upTo(300))
      },
    )
  })

  it('can still write to the store, take a lock and send', () =>
    pair(
      (node, local) => {
        const store = openStore(node, { group: 'g', members: [2], storage: simStorage(local) })
        return bounded(node, async (msg) => {
          await sleep(50)
          await store.withLock('lock', async () => await store.put('key', msg))
          await node.deliver({ pid: 1, msg })
        })
      },
      async (world) => {
        const answers: unknown[] = []
        world.as(1, (node) => node.inbox.subscribe(({ msg }) => answers.push(msg)))
        await world.sleep(3_000)
        send(world, 5)
        await world.sleep(20)
        await close(world)
        expect(answers).toEqual(upTo(5))
      },
    ))

  it('is finished if it begins while the close waits for something else', () => {
    const done: unknown[] = []
    return pair(
      (node) => bounded(node, (msg) => sleep(500).then(() => done.push(msg))),
      async (world) => {
        world.as(2, (node) => rx.onOneNode(node, 'job', ({ signal }) => new Promise((end) => signal.addEventListener('abort', () => setTimeout(end, 100)))).subscribe())
        await world.sleep(5_000)
        const closed = close(world)
        send(world, 3)
        await closed
        expect(done).toEqual(upTo(3))
      },
    )
  })

  it.each([2, 9, 10, 20])('runs each envelope once across a restart, if one arrives every %i ms', { tags: 'slow' }, (everyMs) => {
    const done: unknown[] = []
    return pair(
      (node) => bounded(node, (msg) => sleep(10).then(() => done.push(msg))),
      async (world) => {
        world.as(1, (node) => interval(everyMs).pipe(take(1_000), rx.toPeer(2)).subscribe((envelope) => node.outbox.next(envelope)))
        await world.sleep(2_001)
        await close(world)
        world.inject('restart 2')
        await world.sleep(30_000)
        expect(done).toEqual([...Array(1_000).keys()])
      },
    )
  })

  it('lets two closing nodes finish jobs that send to each other', () =>
    simulateAsync({ peers: 2, connected: true }, async (world) => {
      const delivered: unknown[] = []
      for (const pid of [1, 2]) {
        world.as(pid, (node) => {
          const job = (msg: unknown) => (msg === 'done' ? of() : sleep(10).then(async () => delivered.push(await node.deliver({ pid: 3 - pid, msg: 'done' }))))
          bounded(node, job).subscribe()
          node.outbox.next({ pid: 3 - pid, msg: 'work' })
        })
      }
      await world.sleep(5)
      const startMs = world.nowMs
      await Promise.all([1, 2].map((pid) => world.as(pid, (node) => node.close())))
      expect([delivered.length, world.nowMs - startMs < 500]).toEqual([2, true])
    }))

  it('is finished if its first job closes the node', () => {
    const sent: unknown[] = []
    return pair(
      (node) =>
        bounded(node, async (msg) => {
          void node.close()
          await sleep(10)
          sent.push(await node.deliver({ pid: 1, msg }))
        }),
      async (world) => {
        send(world, 3)
        await world.sleep(1_000)
        expect(sent).toHaveLength(3)
      },
    )
  })

  it.each<[string, Protocol]>([
    ['is empty', (node) => bounded(node, () => sleep(1))],
    ['is unsubscribed at closing', (node) => bounded(node, () => NEVER).pipe(takeUntil(node.closing))],
    ['has failed', (node) => void bounded(node, () => JSON.parse('')).subscribe({ error() {} })],
  ])('does not delay the close if it %s', (_, protocol) =>
    pair(protocol, async (world) => {
      send(world, 3)
      await world.sleep(100)
      expect(await close(world)).toBeLessThan(100)
    }))

  it('is given up at the deadline, with a warning', () =>
    pair(
      (node) => bounded(node, () => NEVER),
      async (world) => {
        const warnings = warningsOf(world.node(2))
        send(world, 3)
        await world.sleep(100)
        expect(await close(world)).toBeCloseTo(5_000, -3)
        expect(warnings.at(-1)).toContain('has stopped waiting for the queue of boundedMergeMap (3 left)')
      },
    ))
})

describe('replyWith', () => {
  const replying = (project: (request: rx.Envelope) => unknown) => (node: Node) => node.inbox.pipe(rx.replyWith(node, project))
  const ask = (world: AsyncWorld, msg: number) =>
    world.as(1, (node) => rx.request(node, { pid: 2, msg }).then((reply) => reply.msg, ({ code }) => code))

  it('answers the running requests before the node closes', () =>
    pair(
      replying(({ msg }) => sleep(100 * Number(msg)).then(() => msg)),
      async (world) => {
        const replies = Promise.all([3, 5, 4].map((msg) => ask(world, msg)))
        await world.sleep(100)
        expect(await close(world)).toBeLessThan(600)
        expect(await replies).toEqual([3, 5, 4])
      },
    ))

  it.each([
    ['has replied, and goes on', () => concat(of(1), NEVER)],
    ['has ended without a reply', () => sleep(1).then(() => undefined)],
    ['has failed', () => Promise.reject(Object.assign(new Error('no'), { code: 'NO' }))],
  ])('does not delay the close for a request that %s', (_, project) =>
    pair(replying(project), async (world) => {
      void ask(world, 1)
      await world.sleep(100)
      expect(await close(world)).toBeLessThan(100)
    }))

  it('gives an abandoned request half of the time', () =>
    pair(
      replying(() => NEVER),
      async (world) => {
        const warnings = warningsOf(world.node(2))
        void ask(world, 1)
        await world.sleep(100)
        expect(await close(world)).toBeCloseTo(2_500, -2)
        expect(warnings.at(-1)).toContain('has stopped waiting for its requests by pid to end (1 for "replyWith")')
      },
    ))
})
