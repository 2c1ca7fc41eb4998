/** Requests to a peer that restarts: who is asked again, how often, and what the error is. */
import { ignoreElements, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { allowWarnings } from '../../support/warnings.ts'
import type { ClusterNode } from '../../../src/node/cluster-node.ts'
import type { LimitOptions } from '../../../src/common/model/limits.ts'
import type { Peer } from '../../../src/common/model/peer.ts'
import type { OutgoingEnvelope } from '../../../src/common/model/envelope.ts'
import { replyWith } from '../../../src/services/requests/reply-with.ts'
import { request } from '../../../src/services/requests/request.ts'
import type { RequestOptions } from '../../../src/services/requests/request.ts'
import { simulate } from '../../../src/testing.ts'

interface Course {
  /** What happens to node 2, which gets the request at about 1 ms. */
  readonly network: string
  readonly options?: RequestOptions
  /** Which incarnations of node 2 reply, from 0; by default the second one. */
  readonly replies?: (restarts: number) => boolean
  /** When the first incarnation of node 2 closes. */
  readonly closesAtMs?: number
  /** When node 1 removes node 2 from its peers, and adds it again. */
  readonly removedMs?: readonly [from: number, to: number]
  /** Node 2 takes nothing in its first incarnation. */
  readonly paused?: boolean
  readonly limits?: LimitOptions
  readonly outgoing?: Partial<OutgoingEnvelope>
}

/** Returns the result of a request with its time, and the incarnations that got the request. */
function run(course: Course): { result: unknown; atMs: number; asked: readonly number[] } {
  const { network, replies = (restarts) => restarts === 1, outgoing = {}, limits = {} } = course
  const asked: number[] = []
  let [result, atMs]: [unknown, number] = [undefined, 0]
  const protocol = (node: ClusterNode, { restarts }: { restarts: number }) => {
    if (node.pid === 1) {
      const peer = node.peers.value.get(2) as Peer
      const [from, to] = course.removedMs ?? [Infinity, Infinity]
      if (from < Infinity) timer(from).subscribe(() => node.removePeer(2))
      if (to < Infinity) timer(to).subscribe(() => node.addPeer(peer))
      return undefined
    }
    if (restarts === 0 && course.paused === true) node.pause()
    if (restarts === 0 && course.closesAtMs !== undefined) {
      timer(course.closesAtMs).subscribe(() => void node.close())
    }
    return node.inbox.pipe(
      replyWith(node, () => {
        asked.push(restarts)
        return replies(restarts) ? `reply of ${restarts}` : undefined
      }),
      ignoreElements(),
    )
  }
  simulate({ peers: 2, connected: true, protocol, network, limits }, (world) => {
    const beganMs = world.nowMs
    const end = (value: unknown): void => {
      result = value
      atMs = Math.round(world.nowMs - beganMs)
    }
    world.run(0)
    world.as(1, (node) => {
      const envelope = { pid: 2, msg: 'pay', ...outgoing }
      request(node, envelope, { random: () => 1, ...course.options }).subscribe({
        next: ({ msg }) => end(msg),
        error: end,
      })
    })
    world.run(60_000)
  })
  return { result, atMs, asked }
}

const RESTART = '- 10ms (crash 2) 300ms (restart 2)'

describe('a request whose peer restarts', () => {
  it('errors with PEER_DOWN at once without retry', () => {
    const { result, atMs, asked } = run({ network: RESTART })
    expect(result).toMatchObject({ code: 'PEER_DOWN' })
    expect([atMs < 100, asked]).toEqual([true, [0]])
  })

  it('with retry asks the new incarnation at once', () => {
    const { result, atMs, asked } = run({ network: RESTART, options: { retry: 1 } })
    expect([result, asked]).toEqual(['reply of 1', [0, 1]])
    expect(atMs).toBeLessThan(1_000)
  })

  it('with retry asks the new incarnation after an orderly close, too', () => {
    const course = { closesAtMs: 10, network: '- 300ms (restart 2)', options: { retry: 1 } }
    expect(run(course)).toMatchObject({ result: 'reply of 1', asked: [0, 1] })
  })

  it.each(['dead-letter', 'resend'] as const)(
    'with retry asks the new incarnation, too, where the delivery is in doubt, onRestart %s',
    (onRestart) => {
      const course = {
        network: RESTART,
        paused: true,
        options: { retry: 1 },
        limits: { onRestart },
      }
      expect(run(course)).toMatchObject({ result: 'reply of 1', asked: [1] })
    },
  )

  it.each([false, true])(
    'with retry asks the new incarnation, too, where the peer was removed, in doubt: %s',
    (paused) => {
      const network = '- 10ms (crash 2) 300ms (restart 2)'
      const course = { network, removedMs: [100, 400], paused, options: { retry: 2 } } as const
      expect(run(course)).toMatchObject({ result: 'reply of 1', asked: paused ? [1] : [0, 1] })
    },
  )

  it('waits for its reply where the peer was only removed, and errors with the doubt', () => {
    const course = { network: '-', removedMs: [100, 400], replies: () => false } as const
    const options = { retry: 2, timeoutMs: 1_000 }
    expect(run({ ...course, options }).asked).toEqual([0])
    const { result, asked } = run({ ...course, options, paused: true })
    expect([result, asked]).toMatchObject([{ code: 'DELIVERY_UNKNOWN' }, []])
  })

  it('is delivered to each incarnation once, and at most once for each attempt', () => {
    const network = '- 10ms (crash 2) 300ms (restart 2) 300ms (crash 2) 300ms (restart 2)'
    const course = { network: `${network} 300ms (crash 2) 300ms (restart 2)`, replies: () => false }
    const { result, asked } = run({ ...course, options: { retry: 2 } })
    expect(asked).toEqual([0, 1, 2])
    expect(result).toMatchObject({ code: 'PEER_DOWN' })
  })

  it('errors with PEER_DOWN, not with a timeout, if the peer does not come back', () => {
    const options = { retry: 2, timeoutMs: 1_000 }
    const { result, atMs } = run({ network: '- 10ms (crash 2)', options })
    expect(result).toMatchObject({ code: 'PEER_DOWN' })
    expect(String(result)).toMatch(/the link to peer 2 went down and did not come back up within 1000/)
    expect(atMs).toBeGreaterThan(2_000)
  })

  it('waits for its reply where only the connection broke', () => {
    const network = '- 10ms (partition 1|2) 20s (heal)'
    const { asked } = run({ network, replies: () => false, options: { retry: 9 } })
    expect(asked).toEqual([0])
  })

  it('cannot be asked again with memory that was transferred', () => {
    const bytes = new Uint8Array(100_000)
    const outgoing = { msg: bytes, transfer: [bytes.buffer] }
    const { result, asked } = run({ network: RESTART, options: { retry: 5 }, outgoing })
    expect(result).toMatchObject({ code: 'PEER_DOWN' })
    expect([String(result).includes('transferred'), asked]).toEqual([true, [0]])
  })
})

describe('the message of REQUEST_TIMEOUT', () => {
  it('says whether the peer has the request', () => {
    const options = { timeoutMs: 100 }
    const silent = run({ network: '-', replies: () => false, options })
    expect(String(silent.result)).toMatch(
      /the request was delivered, but the handler is missing or slow: check that the peer has one, and subscribes to it$/,
    )
    allowWarnings(/^no envelope arrived/)
    const paused = run({ network: '-', paused: true, options })
    expect(String(paused.result)).toMatch(/the request has not been delivered, and the link is up/)
  })
})
