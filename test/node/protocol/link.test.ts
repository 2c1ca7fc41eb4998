/** A link, step by step: ready sessions, frames in flight, deadlines, JOIN and LEAVE. */
import { PLAIN_LINK } from './plain.ts'
import type { Incarnation } from '../../../src/common/model/envelope.ts'
import { describe, expect, it } from 'vitest'
import {
  createLink,
  type Link,
  type LinkEffect,
  type LinkEvent,
} from '../../../src/node/protocol/link/link-state.ts'
import { stepLink } from '../../../src/node/protocol/link/link.ts'
import {
  enqueue,
  createOutboundSession,
  type OutboundSession,
} from '../../../src/node/protocol/session/outbound-session.ts'
import { LINK_TUNING, type LinkTuning } from '../../../src/node/protocol/link/tuning.ts'
import { decodeFrame } from '../../../src/node/protocol/wire/decode-frame.ts'
import { entryOf, localNodeOf } from './session-harness.ts'
import type { KeyPair } from '../../../src/common/ports/keys.ts'
import { configuredKeys } from '../../../src/common/keys/configured-keys.ts'
import { formatKey } from '../../../src/common/keys/key-text.ts'
import { generateKeyPair } from '../../../src/common/keys/x25519.ts'
import type { SessionReport, WireFrame } from '../../../src/node/protocol/wire/frames.ts'

let nowMs = 0
const step = (link: Link, event: LinkEvent): readonly LinkEffect[] =>
  stepLink(link, event, { nowMs, random: () => 0.5 })[1]
const receive = (link: Link, frame: WireFrame): readonly LinkEffect[] =>
  step(link, { type: 'frame', frame })
const frames = (effects: readonly LinkEffect[]): WireFrame[] =>
  effects.flatMap((one) => (one.type === 'send' ? [decodeFrame(one.frame)] : []))
const types = (effects: readonly LinkEffect[]): string[] => frames(effects).map(({ type }) => type)
const report = (pid: number, more: Partial<SessionReport> = {}): SessionReport => ({
  pid,
  epoch: 1,
  toEpoch: 1,
  settled: 0,
  received: 0,
  credit: 4_000,
  replyCredit: 4_000,
  gap: false,
  rejections: [],
  ...more,
})
const welcome = (nonce: number, ...sessions: SessionReport[]): WireFrame => ({
  type: 'welcome',
  nonce,
  pid: 2,
  incarnation: '00000000000000bb' as Incarnation,
  features: 0,
  maxMessageBytes: 1e6,
  maxMessageValues: 1e6,
  sessions,
})
const refusal = (pid: number, nonce = 0): WireFrame => ({
  type: 'refused',
  nonce,
  pids: [pid],
  reason: 'not-a-member',
  detail: '',
})
const sessionOf = (pid: number): OutboundSession =>
  createOutboundSession({ ...localNodeOf(), pid }, 2, nowMs)

function createOpenLink(
  pids: number[],
  tuning: Partial<LinkTuning> = {},
): { link: Link; sessions: OutboundSession[] } {
  nowMs = 0
  const link = createLink(
    { cluster: 'lab', to: 2, ...PLAIN_LINK, tuning: { ...LINK_TUNING, ...tuning } },
    0,
  )
  const sessions = pids.map(sessionOf)
  for (const session of sessions) step(link, { type: 'add', session })
  step(link, { type: 'opened' })
  receive(link, welcome(link.nonce, ...pids.map((pid) => report(pid))))
  return { link, sessions }
}

function send(link: Link, session: OutboundSession, count = 1, bytes = 10): WireFrame[] {
  for (let left = count; left > 0; left--) enqueue(session, entryOf(left, bytes, 1e9))
  return frames(step(link, { type: 'flush', sessions: [session] }))
}

describe('a link', () => {
  it('queues no session that is not established', () => {
    const { link, sessions } = createOpenLink([1])
    receive(link, refusal(1))
    link.phase = 'handshake'
    send(link, sessions[0]!)
    expect([...link.readyQueue.values()]).toEqual([])
  })

  it('sends all entries of a session in as many batches as needed', () => {
    const { link, sessions } = createOpenLink([1], {
      batchEntriesMax: 4,
      frameBatchesMax: 2,
      firstPartBytesMax: 1e6,
    })
    const sent = send(link, sessions[0]!, 20)
    expect(
      sent.map((frame) => frame.type === 'data' && frame.batches.map(({ count }) => count)),
    ).toEqual([[4, 4], [4, 4], [4]])
  })

  it('sends the next frame when a frame in flight has arrived completely', () => {
    const { link, sessions } = createOpenLink([1], {
      framesOnWireMax: 1,
      batchEntriesMax: 1,
      frameBatchesMax: 1,
    })
    expect(send(link, sessions[0]!, 3)).toHaveLength(1)
    expect(types(receive(link, { type: 'ack', sessions: [report(1, { received: 1 })] }))).toEqual([
      'data',
    ])
    expect(types(receive(link, { type: 'ack', sessions: [report(1, { received: 1 })] }))).toEqual(
      [],
    )
  })

  it('sends entries again that were sent before PING and have not arrived by PONG', () => {
    const { link, sessions } = createOpenLink([1])
    send(link, sessions[0]!)
    nowMs = 2_000
    expect(types(step(link, { type: 'tick', lagMs: 0 }))).toEqual(['ping'])
    receive(link, { type: 'ack', sessions: [report(1)] })
    expect(types(receive(link, { type: 'pong', token: link.pingToken }))).toEqual(['data'])
    nowMs = 4_000
    step(link, { type: 'tick', lagMs: 0 })
    receive(link, { type: 'ack', sessions: [report(1, { received: 1 })] })
    const { generation } = sessions[0]!
    expect(types(receive(link, { type: 'pong', token: link.pingToken }))).toEqual([])
    expect(sessions[0]!.generation).toBe(generation)
  })

  it('reads the waiting answers after a stall before it sends PING, but only once', () => {
    const { link, sessions } = createOpenLink([1])
    send(link, sessions[0]!, 1)
    nowMs += 3_000
    expect(types(step(link, { type: 'tick', lagMs: 2_000 }))).toEqual([])
    nowMs += 3_000
    expect(types(step(link, { type: 'tick', lagMs: 2_000 }))).toEqual(['ping'])
  })

  it('does not count its own stall towards the timeout of a session that keeps failing', () => {
    const { link, sessions } = createOpenLink([1])
    const session = sessions[0]!
    send(link, session, 1)
    session.failingSinceMs = nowMs
    nowMs += 20_000
    step(link, { type: 'tick', lagMs: 20_000 })
    step(link, { type: 'closed', reason: 'lost' })
    const unackedAfter = (ms: number) => {
      nowMs += ms
      step(link, { type: 'tick', lagMs: 0 })
      return session.buffer.unacked
    }
    expect([unackedAfter(session.localNode.limits.peerTimeoutMs - 1), unackedAfter(1)]).toEqual([1, 0])
  })

  it('offers a session that was no member again on the next connection', () => {
    const { link } = createOpenLink([1, 3])
    receive(link, refusal(1))
    step(link, { type: 'closed', reason: 'lost' })
    nowMs = 100
    step(link, { type: 'tick', lagMs: 0 })
    const [hello] = frames(step(link, { type: 'opened' }))
    expect(hello?.type === 'hello' && hello.offers.map(({ pid }) => pid)).toEqual([1, 3])
  })

  it('ignores answers to others: by nonce, epoch, toEpoch and token', () => {
    const { link, sessions } = createOpenLink([1])
    const [session] = sessions as [OutboundSession]
    send(link, session, 3)
    for (const other of [{ epoch: 2 }, { toEpoch: 2 }]) {
      const reports = [report(1, { settled: 2, received: 2, ...other })]
      receive(link, { type: 'ack', sessions: reports })
      step(link, { type: 'closed', reason: 'cut' })
      nowMs = link.redialAtMs
      step(link, { type: 'tick', lagMs: 0 })
      step(link, { type: 'opened' })
      receive(link, welcome(0, report(1, { settled: 3, received: 3 })))
      receive(link, welcome(link.nonce + 1, report(1, { settled: 3, received: 3 })))
      receive(link, { ...refusal(1), nonce: link.nonce + 1 } as WireFrame)
      expect([session.status, session.settled, session.buffer.unacked]).toEqual(['requested', 0, 3])
      receive(link, welcome(link.nonce, report(1)))
    }
    nowMs += 2_000
    const [ping] = frames(step(link, { type: 'tick', lagMs: 0 }))
    const token = ping?.type === 'ping' ? ping.token : 0
    receive(link, { type: 'pong', token: token + 1 })
    expect(link.pingSentMs).toBe(nowMs)
    receive(link, { type: 'pong', token })
    expect(link.pingSentMs).toBeUndefined()
    receive(link, { type: 'bye', sessions: [report(1, { settled: 2, toEpoch: 2 })] })
    expect([session.settled, session.buffer.unacked]).toEqual([0, 3])
  })

  it('is refused by a node of version 1, in its bytes, and keeps its entries', () => {
    const { link, sessions } = createOpenLink([1])
    send(link, sessions[0]!, 3)
    const refused = Uint8Array.from([5, ...Array(8).fill(0), 255, 255, 255, 255, 1, 0, 1, 97, 0])
    const effects = receive(link, decodeFrame([refused]))
    const refusals = effects.filter(({ type }) => type === 'refused')
    expect(refusals).toMatchObject([{ reason: 'wrong-version', detail: 'a' }])
    expect([link.phase, sessions[0]?.buffer.length]).toEqual(['disconnected', 3])
  })

  it('stops where the peer acknowledges more than it has proven to read', () => {
    const { link, sessions } = createOpenLink([1], { unreadBytesMax: 1_000 })
    const [session] = sessions as [OutboundSession]
    const written: string[] = []
    for (let received = 1; received <= 20; received++) {
      written.push(...send(link, session, 1, 100).map(({ type }) => type))
      receive(link, { type: 'ack', sessions: [report(1, { settled: received, received })] })
    }
    // Of 100 bytes and some more each.
    expect(written.filter((type) => type === 'data')).toHaveLength(9)
    const later = receive(link, { type: 'pong', token: link.pingToken })
    expect(types(later)[0]).toBe('data')
  })

  it('rewinds for a gap once per round trip, which a PING measures', () => {
    const { link, sessions } = createOpenLink([1])
    send(link, sessions[0]!, 3)
    const gap: WireFrame = { type: 'ack', sessions: [report(1, { received: 1, gap: true })] }
    const [ping, ...resent] = frames(receive(link, gap))
    expect(resent.map(({ type }) => type)).toEqual(['data'])
    expect(types(receive(link, gap))).toEqual([])
    const arrived: WireFrame = { type: 'ack', sessions: [report(1, { received: 3 })] }
    receive(link, arrived)
    receive(link, { type: 'pong', token: ping?.type === 'ping' ? ping.token : 0 })
    const later: WireFrame = { type: 'ack', sessions: [report(1, { received: 2, gap: true })] }
    expect(types(receive(link, later))).toContain('data')
  })

  it('counts bodies in separate parts against the credit', () => {
    const { link, sessions } = createOpenLink([1])
    const [session] = sessions as [OutboundSession]
    const credit = { credit: 70_000, replyCredit: 70_000 }
    receive(link, { type: 'ack', sessions: [report(1, credit)] })
    const large = { ...session.localNode.limits, windowBytes: 1e6 }
    Object.assign(session.localNode, { limits: large })
    const sent = send(link, session, 2, 40_000)
    expect(sent.map((one) => one.type === 'data' && one.batches.map(({ count }) => count))).toEqual(
      [[1]],
    )
  })

  it('requests reports while entries are unsettled, and with every tenth PING when idle', () => {
    const { link, sessions } = createOpenLink([1])
    const reportRequests: boolean[] = []
    const ping = (): void => {
      nowMs += 5_000
      for (const frame of frames(step(link, { type: 'tick', lagMs: 0 }))) {
        if (frame.type !== 'ping') continue
        reportRequests.push(frame.requestsReports)
        receive(link, { type: 'ack', sessions: [report(1, { received: sessions[0]!.written })] })
        receive(link, { type: 'pong', token: frame.token })
      }
    }
    for (let count = 0; count < 20; count++) ping()
    expect(reportRequests.filter(Boolean)).toHaveLength(2)
    send(link, sessions[0]!)
    reportRequests.length = 0
    for (let count = 0; count < 3; count++) ping()
    expect(reportRequests).toEqual([true, true, true])
  })

  it('sends LEAVE before every JOIN of the same pid', () => {
    const { link, sessions } = createOpenLink([1, 3])
    step(link, { type: 'remove', session: sessions[0]!, migrates: false })
    step(link, { type: 'add', session: sessionOf(1) })
    expect(types(step(link, { type: 'flush', sessions: [] }))).toEqual(['leave', 'join'])
    step(link, { type: 'remove', session: link.sessions.get(1)!, migrates: false })
    expect(types(step(link, { type: 'flush', sessions: [] }))).toEqual(['leave'])
    const again = sessionOf(1)
    step(link, { type: 'remove', session: sessions[1]!, migrates: false })
    step(link, { type: 'add', session: again })
    // REFUSED causes JOIN before the flush does.
    expect(
      types(
        receive(link, {
          type: 'refused',
          nonce: 0,
          pids: [1],
          reason: 'hello-required',
          detail: '',
        }),
      ),
    ).toEqual(['leave', 'join'])
    expect(types(step(link, { type: 'flush', sessions: [] }))).toEqual([])
  })

  it('sends no LEAVE for a session that ended on an earlier connection', () => {
    const { link, sessions } = createOpenLink([1, 3])
    step(link, { type: 'remove', session: sessions[0]!, migrates: false })
    step(link, { type: 'closed', reason: 'cut' })
    nowMs = 10
    step(link, { type: 'tick', lagMs: 0 })
    expect(types(step(link, { type: 'opened' }))).toEqual(['hello'])
    expect(types(step(link, { type: 'flush', sessions: [] }))).toEqual([])
  })

  it('sends JOIN once for an added session, and never for a removed one', () => {
    const { link } = createOpenLink([1])
    const removed = sessionOf(3)
    step(link, { type: 'add', session: removed })
    step(link, { type: 'remove', session: removed, migrates: true })
    expect(types(step(link, { type: 'flush', sessions: [] }))).toEqual([])
    const added = sessionOf(4)
    step(link, { type: 'add', session: added })
    receive(link, {
      type: 'refused',
      nonce: 0,
      pids: [],
      reason: 'hello-required',
      detail: '',
    })
    expect(link.pendingJoins).toEqual([])
  })

  it('ticks when a refused session may join again', () => {
    const { link, sessions } = createOpenLink([1, 3])
    nowMs = 100
    receive(link, refusal(1))
    expect(link.nextTickMs).toBeLessThanOrEqual(sessions[0]!.retryAtMs)
    expect(sessions[0]!.retryAtMs).toBeLessThan(100 + LINK_TUNING.probeTimeoutMs)
  })

  it('ticks probeTimeoutMs after it has sent DATA', () => {
    const { link, sessions } = createOpenLink([1])
    nowMs = 100
    step(link, { type: 'tick', lagMs: 0 })
    expect(link.nextTickMs).toBeGreaterThan(2_000)
    send(link, sessions[0]!)
    expect(link.nextTickMs).toBe(100 + LINK_TUNING.probeTimeoutMs)
  })

  it('ticks once per PING while it is idle', () => {
    const { link } = createOpenLink([1])
    nowMs = link.nextTickMs
    expect(types(step(link, { type: 'tick', lagMs: 0 }))).toEqual(['ping'])
    receive(link, { type: 'pong', token: link.pingToken })
    expect(link.nextTickMs).toBe(nowMs + LINK_TUNING.idlePingMs)
  })

  describe.each([3_001, 4_500, 5_999])('with aligned PINGs, after a PONG at %i ms', (pongMs) => {
    const tick = (link: Link) => ((nowMs = link.nextTickMs), types(step(link, { type: 'tick', lagMs: 0 })))
    function answered() {
      const open = createOpenLink([1], { alignsPings: true })
      tick(open.link)
      nowMs = pongMs
      receive(open.link, { type: 'pong', token: open.link.pingToken })
      return open
    }

    it('pings at the same times as all other idle links', () => {
      const { link } = answered()
      for (const atMs of [6_000, 9_000, 12_000]) {
        expect([tick(link), nowMs]).toEqual([['ping'], atMs])
        nowMs += 700
        receive(link, { type: 'pong', token: link.pingToken })
      }
    })

    it('is unresponsive after 6 s of silence, or 4 s after an envelope', () => {
      for (const silenceMs of [6_000, 4_000]) {
        const { link, sessions } = answered()
        if (silenceMs === 4_000) send(link, sessions[0]!)
        while (!link.unresponsive) tick(link)
        expect(nowMs - pongMs).toBe(silenceMs)
      }
    })
  })

  it('connects before the back-off has ended when its peer starts, once until WELCOME', () => {
    const { link, sessions } = createOpenLink([1])
    const isDialed = (): boolean =>
      step(link, { type: 'peer-started' }).some(({ type }) => type === 'dial')
    expect(isDialed()).toBe(false)
    step(link, { type: 'closed', reason: 'cut' })
    expect(isDialed()).toBe(true)
    step(link, { type: 'closed', reason: 'no answer' })
    expect(isDialed()).toBe(false)
    nowMs = link.redialAtMs
    step(link, { type: 'tick', lagMs: 0 })
    step(link, { type: 'opened' })
    receive(link, welcome(link.nonce, report(1, { epoch: sessions[0]!.epoch })))
    step(link, { type: 'closed', reason: 'cut' })
    expect(isDialed()).toBe(true)
  })

  it.each([
    ['is not accepted', false, ['peer-started'], 1_000],
    ['was accepted', false, ['progressed', 'peer-started'], 5_000],
    ['is accepted later', false, ['peer-started', 'progressed'], 5_000],
    ['awaits WELCOME', false, ['opened', 'peer-started'], 5_000],
    ['may have reached an earlier process', true, ['progressed', 'opened', 'peer-started'], 1_000],
  ] as const)('when its peer calls, limits an attempt that %s', (_, hasMet, events, limitMs) => {
    nowMs = 0
    const link = hasMet
      ? createOpenLink([1]).link
      : createLink({ cluster: 'lab', to: 2, ...PLAIN_LINK, tuning: LINK_TUNING }, 0)
    step(link, hasMet ? { type: 'closed', reason: 'cut' } : { type: 'add', session: sessionOf(1) })
    const startMs = (nowMs = link.redialAtMs)
    step(link, { type: 'tick', lagMs: 0 })
    for (const type of events) step(link, { type })
    expect(link.nextTickMs - startMs).toBe(limitMs)
    nowMs = link.nextTickMs
    expect(step(link, { type: 'tick', lagMs: 0 })).toContainEqual({ type: 'dial' })
  })

  it('ticks when a queued entry expires', () => {
    const { link, sessions } = createOpenLink([1])
    step(link, { type: 'closed', reason: 'cut' })
    link.redialAtMs = 1e6
    step(link, { type: 'tick', lagMs: 0 })
    enqueue(sessions[0]!, entryOf(1, 10, 700))
    step(link, { type: 'flush', sessions })
    expect(link.nextTickMs).toBe(700)
  })

  it('ticks when unacked entries of a migrated session time out', () => {
    const { link, sessions } = createOpenLink([1])
    send(link, sessions[0]!)
    step(link, { type: 'remove', session: sessions[0]!, migrates: true })
    const other = createLink({ cluster: 'lab', to: 2, ...PLAIN_LINK, tuning: LINK_TUNING }, nowMs)
    step(other, { type: 'add', session: sessionOf(5) })
    step(other, { type: 'closed', reason: 'refused' })
    other.redialAtMs = 1e6
    step(other, { type: 'tick', lagMs: 0 })
    step(other, { type: 'add', session: sessions[0]! })
    expect(other.nextTickMs).toBe(60_000)
  })

  it('emits the state of a session that has to join again', () => {
    const { link, sessions } = createOpenLink([1, 3])
    const effects = receive(link, {
      type: 'refused',
      nonce: 0,
      pids: [1],
      reason: 'hello-required',
      detail: '',
    })
    expect(effects.filter(({ type }) => type === 'state')).toMatchObject([
      { session: sessions[0], state: 'connecting' },
    ])
  })
})

describe('a shared link', () => {
  it('keeps no session that was added and removed while disconnected', () => {
    const link = createLink({ cluster: 'lab', to: 2, ...PLAIN_LINK, tuning: LINK_TUNING }, 0)
    step(link, { type: 'add', session: sessionOf(1) })
    step(link, { type: 'closed', reason: 'refused' })
    for (let count = 0; count < 100; count++) {
      const session = sessionOf(3)
      step(link, { type: 'add', session })
      step(link, { type: 'remove', session, migrates: false })
      step(link, { type: 'flush', sessions: [] })
    }
    expect(link.pendingJoins.length).toBeLessThan(2)
  })

  it('sends LEAVE before a second HELLO on the same connection', () => {
    const { link, sessions } = createOpenLink([1, 3])
    step(link, { type: 'remove', session: sessions[0]!, migrates: false })
    const refusedFrame = {
      type: 'refused',
      nonce: 0,
      pids: [],
      reason: 'hello-required',
      detail: '',
    } as const
    const sent = frames(step(link, { type: 'frame', frame: refusedFrame }))
    expect(sent.map(({ type }) => type)).toEqual(['leave', 'hello'])
  })

  it('fails unacked entries when JOIN is not answered for peerTimeoutMs', () => {
    const { link, sessions } = createOpenLink([1])
    const [session] = sessions
    enqueue(session!, entryOf(1, 10, 1e9))
    step(link, { type: 'flush', sessions: sessions })
    expect(session).toMatchObject({ written: 1 })
    const refusedFrame = {
      type: 'refused',
      nonce: 0,
      pids: [1],
      reason: 'hello-required',
      detail: '',
    } as const
    expect(frames(step(link, { type: 'frame', frame: refusedFrame }))).toMatchObject([
      { type: 'join' },
    ])
    // From now on only PING is answered.
    const dead: string[] = []
    for (; nowMs < 130_000; nowMs += 100) {
      const effects = nowMs >= link.nextTickMs ? step(link, { type: 'tick', lagMs: 0 }) : []
      for (const effect of effects) {
        if (effect.type === 'settled')
          dead.push(...Array.from(effect.settlement.dead, ({ reason }) => reason))
      }
      for (const frame of frames(effects)) {
        if (frame.type === 'ping')
          step(link, { type: 'frame', frame: { type: 'pong', token: frame.token } })
      }
    }
    expect(dead).toEqual(['peer-timeout'])
  })

  it('queues a session once that was removed and added again', () => {
    const { link, sessions } = createOpenLink([1, 3])
    const [one, three] = sessions
    const send = (count: number) => {
      for (let left = count; left > 0; left--) enqueue(one!, entryOf(left, 10, 1e9))
      step(link, { type: 'flush', sessions: [one!] })
    }
    // The limit of frames in flight is reached: no session may send.
    for (let count = 0; count < LINK_TUNING.framesOnWireMax; count++) {
      enqueue(three!, entryOf(count, 10, 1e9))
      step(link, { type: 'flush', sessions: [three!] })
    }
    for (let count = 0; count < 5; count++) {
      send(1)
      step(link, { type: 'remove', session: one!, migrates: true })
      step(link, { type: 'add', session: one! })
      step(link, { type: 'flush', sessions: [one!] })
      receive(link, welcome(one!.nonce, report(1)))
    }
    expect([...link.readyQueue.values()].length).toBe(1)
  })

  it('sends an entry that fits when the one in front of it has expired', () => {
    const { link, sessions } = createOpenLink([1])
    const [session] = sessions
    enqueue(session!, entryOf(1, 3_000, 1e9))
    enqueue(session!, entryOf(2, 3_000, 50))
    enqueue(session!, entryOf(3, 100, 1e9))
    step(link, { type: 'flush', sessions })
    expect(session).toMatchObject({ written: 1 })
    nowMs = 60
    expect(link.nextTickMs).toBeLessThanOrEqual(60)
    step(link, { type: 'tick', lagMs: 0 })
    expect(session).toMatchObject({ written: 2 })
  })
})

describe('the reason of a state', () => {
  const states = (effects: readonly LinkEffect[]): string[] =>
    effects.flatMap((one) => (one.type === 'state' ? [`${one.state} ${one.reason ?? ''}`] : []))
  const tickAt = (link: Link, atMs: number): string[] => {
    nowMs = atMs
    return states(step(link, { type: 'tick', lagMs: 0 }))
  }

  function createDialingLink(): Link {
    nowMs = 0
    const link = createLink({ cluster: 'lab', to: 2, ...PLAIN_LINK, tuning: LINK_TUNING }, 0)
    step(link, { type: 'add', session: sessionOf(1) })
    return link
  }

  it('is that of the connection, once for as long as it stays the same', () => {
    const link = createDialingLink()
    const closed = (reason: string): string[] => states(step(link, { type: 'closed', reason }))
    expect(closed('no route')).toEqual(['down no route'])
    for (let attempt = 1; attempt < 5; attempt++) {
      expect(tickAt(link, attempt * 10_000)).toEqual([])
      expect(link.phase).toBe('dialing')
      expect(closed(attempt < 4 ? 'no route' : 'no answer')).toEqual(
        attempt < 4 ? [] : ['down no answer'],
      )
    }
  })

  it('is no timeout while the connection waits for others', () => {
    const link = createDialingLink()
    step(link, { type: 'queued', isQueued: true })
    expect(tickAt(link, 60_000)).toEqual([])
    step(link, { type: 'queued', isQueued: false })
    expect(link.nextTickMs).toBe(65_000)
    expect(tickAt(link, 65_000)).toEqual(['down no connection within 5 s'])
  })

  it('says what was not answered in time', () => {
    const link = createDialingLink()
    expect(tickAt(link, 5_000)).toEqual(['down no connection within 5 s'])
    tickAt(link, 6_000)
    step(link, { type: 'opened' })
    expect(tickAt(link, 11_000)).toEqual(['down no handshake reply within 5 s'])
  })

  it('is the missing PONG of an unresponsive peer, and then its silence', () => {
    const { link } = createOpenLink([1])
    expect(tickAt(link, 3_000)).toEqual([])
    expect(tickAt(link, 6_000)).toEqual(['unresponsive no reply to a ping within 3 s'])
    expect(tickAt(link, 9_000)).toEqual([])
    expect(tickAt(link, 60_000)).toEqual(['down nothing was received for 60 s'])
  })

  it('is absent while the link is up', () => {
    const { link } = createOpenLink([1])
    expect(states(step(link, { type: 'closed', reason: 'lost' }))).toEqual(['down lost'])
    tickAt(link, 10_000)
    step(link, { type: 'opened' })
    expect(states(receive(link, welcome(link.nonce, report(1))))).toEqual(['up '])
  })
})

describe('a link with keys', () => {
  const [own, former, present] = Array.from({ length: 3 }, generateKeyPair) as [
    KeyPair,
    KeyPair,
    KeyPair,
  ]
  const publicKey = [former, present].map((pair) => formatKey(pair.publicKey))
  const peer = { pid: 2, endpoint: 'tcp://b:1', publicKey }
  const self = { pid: 1, endpoint: 'tcp://a:1', publicKey: formatKey(own.publicKey) }
  const keys = configuredKeys(own, self, new Map([[2, peer]]))

  const challenge = (nonce: number, named: KeyPair): WireFrame => ({
    type: 'challenge',
    nonce,
    pid: 2,
    incarnation: '00000000000000bb' as Incarnation,
    publicKey: named.publicKey,
    challenge: new Uint8Array(16),
  })

  /** Returns a link that has sent HELLO to the holder of the former key. */
  function createKeyedLink(): Link {
    const target = { cluster: 'lab', to: 2, ownEndpoint: '', keyed: true, tuning: LINK_TUNING }
    const link = createLink(target, 0)
    const session = createOutboundSession({ ...localNodeOf(), keys }, 2, 0)
    step(link, { type: 'add', session })
    step(link, { type: 'opened', connectionKey: former.publicKey })
    return link
  }

  it.each([
    ['proves its sessions to the key of the connection', former, ['send']],
    // Its holder could repeat the proof to the holder of the other key.
    ['disconnects a listener that names another key of its pid', present, ['disconnect', 'state']],
  ])('%s', (_, named, expected) => {
    const link = createKeyedLink()
    expect(receive(link, challenge(link.nonce, named)).map(({ type }) => type)).toEqual(expected)
  })

  it('sends nothing to a listener that requires HELLO again, until that has named its key', () => {
    const link = createKeyedLink()
    const [proof] = frames(receive(link, challenge(link.nonce, former)))
    receive(link, welcome(proof?.type === 'proof' ? proof.nonce : 0, report(1)))
    const session = link.sessions.get(1) as OutboundSession
    const required = { type: 'refused', nonce: 0, reason: 'hello-required', detail: '' } as const
    receive(link, { ...required, pids: [] })
    // Its key could be removed now: only CHALLENGE says which one it has.
    receive(link, { ...required, pids: [1] })
    enqueue(session, entryOf(1, 10, Infinity))
    expect(types(receive(link, { type: 'ack', sessions: [report(1)] }))).toEqual([])
    nowMs += 4_000
    expect(types(receive(link, { ...required, pids: [] }))).toEqual(['hello'])
    nowMs += 1_000
    expect(step(link, { type: 'tick', lagMs: 0 })).toContainEqual({ type: 'disconnect' })
  })

  it('does not retry a refused session that it may not offer to this key', () => {
    const link = createKeyedLink()
    const others = configuredKeys(
      own,
      { ...self, pid: 3 },
      new Map([[2, { ...peer, publicKey: formatKey(present.publicKey) }]]),
    )
    const session = createOutboundSession({ ...localNodeOf(), pid: 3, keys: others }, 2, 0)
    step(link, { type: 'add', session })
    const [proof] = frames(receive(link, challenge(link.nonce, former)))
    receive(link, welcome(proof?.type === 'proof' ? proof.nonce : 0, report(1)))
    receive(link, { type: 'refused', nonce: 0, pids: [3], reason: 'superseded', detail: '' })
    nowMs += LINK_TUNING.supersededRetryMs
    step(link, { type: 'tick', lagMs: 0 })
    // A retry that stays due would cause one tick after the other.
    expect(link.nextTickMs).toBeGreaterThan(nowMs)
  })
})

it('opens a new session with an earlier process of the peer that is back with its record', () => {
  const { link, sessions } = createOpenLink([1])
  const session = sessions[0]!
  Object.assign(session.localNode.limits, { resendOnRestart: true })
  const settled = { settled: 1, received: 2 }
  const connect = (incarnation: string, position = {}): WireFrame[] => {
    step(link, { type: 'closed', reason: 'lost' })
    nowMs += 10_000
    step(link, { type: 'tick', lagMs: 0 })
    step(link, { type: 'opened' })
    const answer = welcome(link.nonce, report(1, position))
    return frames(receive(link, { ...answer, incarnation: incarnation.repeat(16) } as WireFrame))
  }
  connect('c')
  send(link, session, 2)
  receive(link, { type: 'ack', sessions: [report(1, settled)] })
  connect('d')
  enqueue(session, entryOf(3, 10, 1e9))
  // With the former epoch, entry 1 would count as received, and be lost.
  expect(connect('c', settled)).toMatchObject([{ type: 'join', offers: [{ pid: 1, epoch: 2 }] }])
  // Entry 2 is with this process already.
  expect(session.buffer).toMatchObject({ length: 1, unacked: 0 })
})
