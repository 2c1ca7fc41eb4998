/** What a node keeps when a subscription, a connection or a peer ends. */
import { type Observable, defer, map, range, retry, takeUntil, tap, timer } from 'rxjs'
import { withLatestFrom } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { type ClusterNode, type Envelope, boundedMergeMap, toPeer } from '../../src/index.ts'
import { type World, simulate } from '../../src/testing.ts'

const [JOBS, QUEUE] = [300, 10]
const MAILBOXES = {
  node: (node: ClusterNode) => node,
  channel: (node: ClusterNode) => node.channel('jobs'),
}

describe.each(Object.entries(MAILBOXES))('the backlog of a paused %s', (_, mailboxOf) => {
  function workerOf(node: ClusterNode, seen: Set<unknown>, failing?: number) {
    const job = ({ msg }: Envelope) =>
      timer(10).pipe(
        map(() => {
          seen.add(msg)
          if (msg === failing) throw new Error('a bad job')
        }),
      )
    return boundedMergeMap(job, { bufSize: QUEUE, overflow: { pause: mailboxOf(node) } })
  }
  function send(world: World) {
    world.as(1, (node) => range(JOBS).pipe(toPeer(2)).subscribe(mailboxOf(node).outbox))
    world.run(205)
  }

  it.each<[string, (node: ClusterNode, seen: Set<unknown>) => Observable<unknown>]>([
    [
      'after',
      (node, seen) => mailboxOf(node).inbox.pipe(workerOf(node, seen), takeUntil(node.closing)),
    ],
    [
      'before',
      (node, seen) => mailboxOf(node).inbox.pipe(takeUntil(node.closing), workerOf(node, seen)),
    ],
  ])('waits for the next process if takeUntil comes %s the work', (_place, protocolOf) => {
    const seen = new Set<unknown>()
    const protocol = (node: ClusterNode) => protocolOf(node, seen)
    simulate({ peers: 2, connected: true, protocol }, (world) => {
      send(world)
      world.as(2, (node) => void node.close())
      world.run(1_000)
      world.restart(2)
      world.run(10_000)
    })
    expect(seen.size).toBeGreaterThanOrEqual(JOBS - QUEUE - 1)
  })

  it('outlasts a failed job and retry()', () => {
    const seen = new Set<unknown>()
    const protocol = (node: ClusterNode) =>
      mailboxOf(node).inbox.pipe(workerOf(node, seen, 5), retry())
    simulate({ peers: 2, connected: true, protocol }, (world) => {
      send(world)
      world.run(5_000)
      expect(world.as(2, (node) => mailboxOf(node).stats().unobserved)).toBe(0)
    })
    expect(seen.size).toBeGreaterThanOrEqual(JOBS - QUEUE)
  })

  it('is discarded if its subscriber leaves while the node stays open', () => {
    const seen = new Set<unknown>()
    simulate({ peers: 2, connected: true }, (world) => {
      const work = world.as(2, (node) =>
        mailboxOf(node).inbox.pipe(workerOf(node, seen)).subscribe(),
      )
      send(world)
      world.as(2, () => work.unsubscribe())
      world.run(100)
      expect(world.as(1, (node) => mailboxOf(node).stats().delivered)).toBe(JOBS)
    })
  })
})

it('nodes whose inboxes are not paused close together at once', () => {
  const protocol = (node: ClusterNode) => node.inbox.pipe(takeUntil(node.closing))
  simulate({ peers: 3, connected: true, protocol }, (world) => {
    let closed = 0
    for (const pid of world.pids) {
      world.as(pid, (node) => {
        node.outbox.next({ pid: (pid % 3) + 1, msg: 'goodbye' })
        node.closed.subscribe(() => closed++)
        void node.close()
      })
    }
    world.run(300)
    expect(closed).toBe(3)
  })
})

describe('a link that is reset every 2 s', () => {
  function outcomesOf(sizes: readonly number[], options: { isPaused?: boolean } = {}) {
    const outcomes: string[] = []
    const limits = { peerTimeoutMs: 10_000, ttlMs: 600_000, windowBytes: 65_536 }
    simulate({ peers: 2, connected: true, limits }, (world) => {
      world.inject('bandwidth 20000')
      const pause = world.as(2, (node) => {
        node.inbox.subscribe()
        return options.isPaused ? node.pause() : undefined
      })
      const startMs = world.nowMs
      for (let round = 0; round < 20; round++) {
        world.as(1, (node) => {
          const size = sizes[round]
          if (size === undefined) return
          node.deliver({ pid: 2, msg: new Uint8Array(size) }).subscribe({
            complete: () => (outcomes[round] = 'delivered'),
            error: ({ cause }) =>
              (outcomes[round] =
                `${cause.reason} ${Math.round((world.nowMs - startMs) / 2_000) * 2} s`),
          })
        })
        world.run(2_000)
        world.inject('reset 1-2')
      }
      world.as(2, () => pause?.unsubscribe())
      world.run(5_000)
    })
    return outcomes
  }

  it('gives up on an envelope that never passes, and then delivers small ones', () => {
    const outcomes = outcomesOf([100_000, ...Array<number>(12).fill(10)])
    expect([outcomes[0], outcomes.at(-1)]).toEqual(['peer-timeout 12 s', 'delivered'])
  })

  it('loses nothing while it delivers in between', () => {
    expect(outcomesOf(Array<number>(20).fill(15_000))).toEqual(Array(20).fill('delivered'))
  })

  it.each([500_000, 10_000])('delivers a backlog of messages of %i bytes, of which two fit between resets', { tags: 'slow' }, (size) => {
    simulate({ peers: 2, connected: true, limits: { ttlMs: 600_000 } }, (world) => {
      let arrived = 0
      world.as(2, (node) => node.inbox.subscribe(() => arrived++))
      world.inject(`bandwidth ${size / 5}`)
      world.as(1, (node) => range(20).subscribe(() => node.outbox.next({ pid: 2, msg: new Uint8Array(size) })))
      for (let round = 0; round < 12; round++) {
        world.run(12_000)
        world.inject('reset 1-2')
      }
      expect(arrived).toBe(20)
    })
  })

  it('waits for a receiver that is paused', () => {
    expect(outcomesOf([10], { isPaused: true })).toEqual(['delivered'])
  })
})

describe.each(Object.entries(MAILBOXES))('a failover on a %s', (_, mailboxOf) => {
  it.each<[string, (node: ClusterNode) => void]>([
    ['removePeer', (node) => node.removePeer(2)],
    ['peers.next', (node) => node.peers.next(new Map([[3, node.peers.value.get(3)!]]))],
  ])('does not find the peer that %s has removed', (_way, remove) => {
    const found: unknown[] = []
    simulate({ peers: 3, connected: true }, (world) => {
      world.crash(2)
      world.as(3, (node) => mailboxOf(node).inbox.subscribe())
      world.run(100)
      world.as(1, (node) => {
        const mailbox = mailboxOf(node)
        mailbox.deadLetters
          .pipe(withLatestFrom(node.peers))
          .subscribe(([{ reason }, peers]) =>
            found.push([reason, peers.has(2), node.peers.value.has(2)]),
          )
        defer(() => mailbox.deliver({ pid: [...node.peers.value.keys()][0]!, msg: 'job' }))
          .pipe(
            retry(1),
            tap(({ pid }) => found.push(pid)),
          )
          .subscribe()
      })
      world.run(100)
      world.as(1, remove)
      world.run(100)
    })
    expect(found).toEqual([['peer-removed', false, false], 3])
  })
})
