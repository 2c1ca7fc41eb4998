/** A receiver driver and an inbox over a hand-made transport: the order of steps and reports. */
import { PLAIN_HELLO, PLAIN_RECEIVER } from '../protocol/plain.ts'
import { describe, expect, it } from 'vitest'
import type { BindingHandler, Frame, Transport } from '../../../src/common/ports/transport.ts'
import { batchOf, entryWith } from '../protocol/entries.ts'
import type { Incarnation, Envelope } from '../../../src/common/model/envelope.ts'
import { Inbox } from '../../../src/node/receiving/inbox.ts'
import { DEFAULT_LIMITS } from '../../../src/common/model/limits.ts'
import { NodeCounters } from '../../../src/node/counters.ts'
import type { NodeEvent } from '../../../src/common/model/node-event.ts'
import type { Pid } from '../../../src/common/model/pid.ts'
import { ReceiverDriver } from '../../../src/node/receiving/receiver-driver.ts'
import type { WireFrame } from '../../../src/node/protocol/wire/frames.ts'
import { World } from '../world.ts'
import { createReceiver } from '../../../src/node/protocol/receiver/receiver-state.ts'
import { decodeFrame } from '../../../src/node/protocol/wire/decode-frame.ts'
import { encodeDataFrame } from '../../../src/node/protocol/wire/data-frame.ts'
import { encodeFrame } from '../../../src/node/protocol/wire/encode-frame.ts'
import { messagePack } from '../../../src/common/codec/message-pack.ts'
import { ReplyConsumers } from '../../../src/node/receiving/reply-consumers.ts'
import { Listener } from '../../../src/node/receiving/listener.ts'

const CONNECTION = 'connection'

/** Node 9 with an inbox, and one connection on which pids 1 and 2 have sessions. */
class ReceiverHarness {
  readonly throttled: Frame[] = []
  readonly sent: WireFrame[] = []
  readonly received: unknown[] = []
  onEvent: (event: NodeEvent) => void = () => undefined
  readonly driver: ReceiverDriver
  readonly inbox: Inbox
  readonly #world = new World()
  #handler: BindingHandler | undefined

  /** Subscribes to the inbox, and lets the present task end. */
  subscribe(next: (envelope: Envelope) => void): void {
    this.inbox.envelopes.subscribe(next)
    this.#world.run(0)
  }

  constructor() {
    const { environment } = this.#world
    const transport: Transport = {
      name: 'hand-made',
      connect: () => {
        throw new Error('a receiver does not connect')
      },
      bind: (_endpoint, _options, handler) => {
        this.#handler = handler
        const send = (_connection: string, frame: Frame): void => {
          this.sent.push(decodeFrame(frame))
        }
        const throttle = (_connection: string, frame: Frame): void =>
          void this.throttled.push(frame)
        return { send, throttle, close: () => handler.closed() }
      },
    }
    const incarnation = '00000000000000ff' as Incarnation
    const limits = {
      ...DEFAULT_LIMITS,
      windowBytes: 1_000_000,
      maxMessageBytes: 1_000,
      bufSize: 100,
    }
    const events = { next: (event: NodeEvent) => this.onEvent(event) }
    const listener = new Listener({
      environment,
      transport,
      endpoint: 'x',
      options: { maxPartBytes: 1_000_000 },
      events,
      bound: { next: () => undefined, complete: () => undefined, error: () => undefined },
      broken: () => undefined,
      receiverOf: () => this.driver,
    })
    this.driver = new ReceiverDriver({
      environment,
      binding: listener,
      receiver: createReceiver({
        pid: 9,
        cluster: 'test',
        incarnation,
        ...limits,
        ...PLAIN_RECEIVER,
      }),
      senders: { senderAccepted: () => undefined, acknowledged: () => undefined },
      events,
    })
    this.inbox = new Inbox({
      environment,
      receiver: this.driver,
      codec: messagePack(),
      limits,
      counters: new NodeCounters(),
      events,
      replyConsumers: new ReplyConsumers({}),
      probe: undefined,
    })
    this.driver.start(this.inbox, { mayAdmit: () => false, answer: () => undefined })
    listener.bind()
    this.driver.setMembers(new Set([1, 2]))
    this.hello([1, 2])
  }

  disconnect(): void {
    this.#handler?.disconnected?.(CONNECTION)
  }

  /** Brings a HELLO for sessions of these pids. */
  hello(pids: readonly Pid[], connection = CONNECTION, asks = false): void {
    const incarnation = '00000000000000aa' as Incarnation
    const offers = pids.map((pid) => ({ pid, incarnation, epoch: 1, settled: 0 }))
    const hello = { type: 'hello', version: 2, nonce: 1, cluster: 'test', to: 9 } as const
    this.frame([encodeFrame({ ...hello, ...PLAIN_HELLO, asks, offers })], connection)
  }

  /** Brings one DATA frame with a batch of small integers for each sender, from sequence number 1. */
  data(...batches: readonly (readonly [pid: Pid, messages: readonly number[]])[]): Frame {
    const encoded = batches.map(([pid, messages]) =>
      batchOf(
        messages.map((message) => entryWith([message])),
        { pid, toEpoch: pid },
      ),
    )
    const frame = encodeDataFrame(encoded)
    this.frame(frame)
    return frame
  }

  settledOf(type: 'ack' | 'bye'): readonly (readonly [pid: Pid, settled: number])[] {
    return this.sent.flatMap((frame) =>
      frame.type === type ? frame.sessions.map(({ pid, settled }) => [pid, settled] as const) : [],
    )
  }

  run(ms = 100): void {
    this.#world.run(ms)
  }

  /** Brings a frame. */
  frame(frame: Frame, connection = CONNECTION): void {
    this.#handler?.frame(connection, frame)
  }
}

describe('a receiver driver', () => {
  it('forgets silent connections without a session, although the transport reports no end', () => {
    const harness = new ReceiverHarness()
    const known = () =>
      [CONNECTION, 'left', 'asked', 'refused'].filter((one) => harness.driver.knows(one))
    harness.driver.addMember(3)
    harness.hello([3], 'left')
    harness.frame([encodeFrame({ type: 'leave', ended: [{ pid: 3, epoch: 1 }] })], 'left')
    harness.hello([4], 'asked', true)
    harness.hello([5], 'refused')
    harness.run(9_000)
    harness.hello([6], 'early')
    expect(known()).toEqual([CONNECTION, 'left', 'asked', 'refused'])
    harness.frame([encodeFrame({ type: 'ping', token: 1, requestsReports: false })], 'refused')
    harness.run(1_000)
    harness.hello([7], 'late')
    expect(known()).toEqual([CONNECTION, 'refused'])
    harness.hello([3], 'left')
    expect(harness.sent.at(-1)).toMatchObject({ type: 'welcome', sessions: [{ pid: 3 }] })
  })

  it('takes batches after the effects of their step, and acknowledges all of them at once', () => {
    const harness = new ReceiverHarness()
    harness.subscribe(({ msg }) => {
      harness.received.push(msg)
      // No ACK is sent in the middle.
      expect(harness.settledOf('ack')).toEqual([])
    })
    harness.data([1, [1, 2]], [2, [3]])
    expect(harness.received).toEqual([1, 2, 3])
    harness.run()
    expect(harness.settledOf('ack')).toEqual([
      [1, 2],
      [2, 1],
    ])
  })

  it('takes nothing more of a sender that is removed in a batch before its own', () => {
    const harness = new ReceiverHarness()
    harness.subscribe(({ msg }) => {
      harness.received.push(msg)
      if (msg === 1) harness.driver.setMembers(new Set([1]))
    })
    harness.data([1, [1, 2]], [2, [3]])
    expect(harness.received).toEqual([1, 2])
    harness.run()
    expect(harness.sent.find(({ type }) => type === 'refused')).toMatchObject({
      pids: [2],
      reason: 'not-a-member',
      final: { settled: 0 },
    })
  })

  it('reports to a sender that is removed in the middle of its batch exactly what was taken', () => {
    const harness = new ReceiverHarness()
    harness.subscribe(({ msg }) => {
      harness.received.push(msg)
      if (msg === 2) harness.driver.setMembers(new Set([2]))
    })
    harness.data([1, [1, 2, 3]], [2, [4]])
    expect(harness.received).toEqual([1, 2, 4])
    expect(harness.settledOf('ack')).toEqual([[1, 2]])
    expect(harness.sent.find(({ type }) => type === 'refused')).toMatchObject({
      pids: [1],
      final: { settled: 2 },
    })
  })

  it('sends BYE with exactly what was taken before it', () => {
    const harness = new ReceiverHarness()
    let closed = false
    harness.subscribe(({ msg }) => {
      harness.received.push(msg)
      if (msg === 2) harness.driver.close(() => (closed = true))
      // Not in the middle of a step.
      expect(closed).toBe(false)
    })
    harness.data([1, [1, 2, 3]], [2, [4]])
    expect(harness.received).toEqual([1, 2])
    expect(closed).toBe(true)
    expect(harness.settledOf('bye')).toEqual([
      [1, 2],
      [2, 0],
    ])
  })

  it('takes the rest when a callback of its own events resumes the inbox, after that step', () => {
    const harness = new ReceiverHarness()
    harness.subscribe(({ msg }) => harness.received.push(msg))
    const resume = harness.inbox.pause()
    harness.data([1, [1]])
    // A sender that is no member: the event is an effect of the step.
    harness.onEvent = (event) => {
      if (event.type !== 'refused-peer') return
      resume()
      expect(harness.received).toEqual([])
    }
    harness.hello([5])
    expect(harness.received).toEqual([1])
  })

  it('copies every batch that it cannot take, since the transport reuses the memory of a frame', () => {
    const harness = new ReceiverHarness()
    let resume = (): void => undefined
    harness.subscribe(({ msg }) => {
      harness.received.push(msg)
      if (msg === 1) resume = harness.inbox.pause()
    })
    const frames = [harness.data([1, [1, 2]], [2, [3]]), harness.data([1, [1, 2, 4]])]
    for (const [head] of frames) head?.fill(0)
    resume()
    expect(harness.received).toEqual([1, 2, 3, 4])
  })

  it('drops control frames beyond 512 KiB with their answers, until 256 KiB per second allow more', () => {
    const harness = new ReceiverHarness()
    const events: NodeEvent[] = []
    harness.onEvent = (event) => void events.push(event)
    const unknown = Array.from({ length: 1_000 }, (_, index) => 100 + index)
    const answersTo = (count: number): number => {
      const before = harness.sent.length
      for (let sent = 0; sent < count; sent++) harness.hello(unknown)
      return harness.sent.length - before
    }
    expect(answersTo(100)).toBe(19)
    const dropped = events.filter(({ type }) => type === 'bad-frame')
    expect(dropped).toHaveLength(81)
    expect(dropped[0]).toMatchObject({ detail: expect.stringContaining('rate limit') })
    harness.run()
    expect(answersTo(10)).toBe(1)
  })

  it('gives a connection without HELLO one answer per second, and decodes none of its frames', () => {
    const harness = new ReceiverHarness()
    const events: NodeEvent[] = []
    harness.onEvent = (event) => void events.push(event)
    const send = (bytes: Uint8Array): void => harness.frame([bytes], 'unknown')
    const ping = encodeFrame({ type: 'ping', token: 1, requestsReports: true })
    harness.sent.length = 0
    for (let count = 0; count < 100; count++) send(ping)
    for (let count = 0; count < 100; count++) send(Uint8Array.of(6, 1))
    expect(harness.sent).toMatchObject([{ type: 'refused', pids: [], reason: 'hello-required' }])
    expect(events).toHaveLength(200)
    const early = 'before completing the handshake'
    expect(events.find((event) => !JSON.stringify(event).includes(early))).toBeUndefined()
    for (let count = 0; count < 10; count++) harness.run()
    send(ping)
    expect(harness.sent).toHaveLength(2)
    harness.hello([], 'unknown')
    send(ping)
    // With HELLO it gets a PONG, but without a session no DATA is decoded.
    send(Uint8Array.of(6, 1))
    expect(harness.sent.slice(2).map(({ type }) => type)).toEqual(['welcome', 'pong'])
  })

  it('decodes no frame of a connection after 32 malformed ones, for a while', () => {
    const harness = new ReceiverHarness()
    const details: string[] = []
    harness.onEvent = (event) => void (event.type === 'bad-frame' && details.push(event.detail))
    harness.subscribe(({ msg }) => void harness.received.push(msg))
    for (let sent = 0; sent < 40; sent++) harness.frame([Uint8Array.of(1, 2)])
    expect(details.filter((detail) => detail.includes('truncated'))).toHaveLength(33)
    harness.data([1, [1, 2]])
    expect(harness.received).toEqual([])
    harness.run()
    harness.data([1, [1, 2]])
    expect(harness.received).toEqual([1, 2])
  })
})

it('reports no frame that is read after the end of its connection', () => {
  const harness = new ReceiverHarness()
  const events: string[] = []
  harness.subscribe(({ msg }) => void harness.received.push(msg))
  harness.onEvent = ({ type }) => void events.push(type)
  harness.disconnect()
  harness.data([1, [7]])
  harness.frame([encodeFrame({ type: 'leave', ended: [{ pid: 1, epoch: 1 }] })])
  expect(events).toEqual([])
  expect(harness.received).toEqual([])
})

it('throttles a connection for repeated and malformed frames, and not for new entries', () => {
  const harness = new ReceiverHarness()
  harness.data([1, [7]])
  expect(harness.throttled).toEqual([])
  const repeated = harness.data([1, [7]])
  const malformed = [Uint8Array.of(99)]
  harness.frame(malformed)
  expect(harness.throttled).toEqual([repeated, malformed])
})

describe('frames without a handshake', () => {
  /** Returns how many events and how many throttled frames a DATA frame of a connection causes. */
  function setUp() {
    const harness = new ReceiverHarness()
    const frame = encodeDataFrame([batchOf([entryWith([1])], { pid: 1, toEpoch: 1 })])
    const send = (connection: string) => {
      let events = 0
      harness.onEvent = ({ type }) => void (type === 'bad-frame' && events++)
      harness.frame(frame, connection)
      return [events, harness.throttled.splice(0).length]
    }
    return { harness, send }
  }

  it('are throttled but not reported after a request for a HELLO, until that comes', () => {
    const { harness, send } = setUp()
    harness.driver.requireHello('asked')
    expect([send('asked'), send('stranger')]).toEqual([
      [0, 1],
      [1, 1],
    ])
    harness.hello([], 'asked')
    expect(send('asked')).toEqual([1, 1])
  })

  it('are not reported after the end of their connection, until the driver forgets it', () => {
    const { harness, send } = setUp()
    expect(harness.driver.connections).toEqual([CONNECTION])
    harness.disconnect()
    expect([harness.driver.connections, send(CONNECTION)]).toEqual([[], [0, 1]])
    harness.driver.disconnected(CONNECTION)
    expect(send(CONNECTION)).toEqual([1, 1])
  })

  it('are not reported if another connection has taken over their sessions', () => {
    const { harness, send } = setUp()
    harness.hello([1, 2], 'next')
    expect(send(CONNECTION)).toEqual([0, 1])
  })
})
