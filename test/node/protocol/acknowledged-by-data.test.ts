/** Acknowledgements on DATA: what a batch may carry, and what its receiver makes of it. */
import { describe, expect, it } from 'vitest'
import { NO_CHALLENGES, PLAIN_HELLO, PLAIN_LINK, PLAIN_RECEIVER } from './plain.ts'
import { type LinkEvent, createLink } from '../../../src/node/protocol/link/link-state.ts'
import {
  type OutboundSession,
  createOutboundSession,
  enqueue,
  inFlight,
} from '../../../src/node/protocol/session/outbound-session.ts'
import {
  type Receiver,
  type ReceiverEffect,
  type ReceiverEvent,
  createReceiver,
} from '../../../src/node/protocol/receiver/receiver-state.ts'
import { entryOf, localNodeOf } from './session-harness.ts'
import { FEATURES } from '../../../src/node/protocol/wire/features.ts'
import type { Incarnation } from '../../../src/common/model/envelope.ts'
import { LINK_TUNING } from '../../../src/node/protocol/link/tuning.ts'
import type { SessionReport, WireFrame } from '../../../src/node/protocol/wire/frames.ts'
import { dataFrameOf, entryWith } from './entries.ts'
import { decodeFrame } from '../../../src/node/protocol/wire/decode-frame.ts'
import { stepLink } from '../../../src/node/protocol/link/link.ts'
import { stepReceiver } from '../../../src/node/protocol/receiver/receiver.ts'

const PEER = '00000000000000bb' as Incarnation

/** Node 1, with a link to node 2 and a receiver that node 2 has joined. */
class OneNode {
  readonly receiver: Receiver
  readonly session: OutboundSession
  readonly #link = createLink({ cluster: 'c', to: 2, ...PLAIN_LINK, tuning: LINK_TUNING }, 0)
  #sent = 0

  constructor(features = FEATURES) {
    const identity = { pid: 1, incarnation: '00000000000000aa' as Incarnation, cluster: 'c' }
    const limits = { windowBytes: 1e6, maxMessageBytes: 1e6, ...PLAIN_RECEIVER }
    this.receiver = createReceiver({ ...identity, ...limits })
    this.atReceiver({ type: 'members', pids: new Set([2]) })
    this.hello()
    const localNode = { ...localNodeOf(), inbound: this.receiver }
    this.session = createOutboundSession(localNode, 2, 0)
    this.atLink({ type: 'add', session: this.session })
    this.atLink({ type: 'opened' })
    const { nonce } = this.session
    const accepts = { features, maxMessageBytes: 1e6, maxMessageValues: 1e6 }
    const sessions = [this.report(0)]
    this.fromListener({ type: 'welcome', nonce, pid: 2, incarnation: PEER, ...accepts, sessions })
  }

  hello(): void {
    const offers = [{ pid: 2, incarnation: PEER, epoch: 1, settled: 0 }]
    const hello = { type: 'hello', version: 2, nonce: 1, cluster: 'c', to: 1 } as const
    this.fromCaller({ ...hello, ...PLAIN_HELLO, offers })
  }

  report(settled: number, credit = 1e6): SessionReport {
    const position = { settled, received: settled, credit, replyCredit: 1e6 }
    return { pid: 1, epoch: 1, toEpoch: 7, ...position, gap: false, rejections: [] }
  }

  atReceiver(event: ReceiverEvent): readonly ReceiverEffect[] {
    return stepReceiver(this.receiver, event, NO_CHALLENGES)[1]
  }

  fromCaller(frame: WireFrame): readonly ReceiverEffect[] {
    return this.atReceiver({ type: 'frame', connection: 'x', frame })
  }

  /** Node 2 sends an entry, which the inbox takes, or rejects. */
  receive(first: number, { urgent = true, isRejected = false } = {}): void {
    this.fromCaller(decodeFrame(dataFrameOf([entryWith([1])], { pid: 2, first, urgent })))
    const rejection = { sequence: first, reason: 'undecodable', detail: '' } as const
    this.atReceiver({
      type: 'settled',
      session: this.receiver.sessions.get(2)!,
      count: 1,
      bytes: 0,
      rejections: isRejected ? [rejection] : [],
    })
  }

  fromListener(frame: WireFrame): WireFrame[] {
    return this.atLink({ type: 'frame', frame })
  }

  acknowledge(
    settled: number,
    changes: { incarnation?: Incarnation; toEpoch?: number } = {},
  ): void {
    const { incarnation = PEER, toEpoch = 7 } = changes
    const { session } = this
    const acknowledgement = { epoch: 1, toEpoch, settled }
    this.atLink({ type: 'acknowledged', session, incarnation, acknowledgement })
  }

  atLink(event: LinkEvent): WireFrame[] {
    const [, effects] = stepLink(this.#link, event, { nowMs: 0, random: () => 0.5 })
    return effects.flatMap((effect) => (effect.type === 'send' ? [decodeFrame(effect.frame)] : []))
  }

  /** Sends an entry to node 2. @returns the position that its batch acknowledges */
  send(bytes = 10): number | undefined {
    enqueue(this.session, entryOf(++this.#sent, bytes, 1e9))
    const [frame] = this.atLink({ type: 'flush', sessions: [this.session] })
    return frame?.type === 'data' ? frame.batches[0]?.acknowledges?.settled : undefined
  }

  /** Flushes the acknowledgements. @returns the positions of the ACK frame, if there is one */
  flush(): (number | undefined)[] {
    return this.atReceiver({ type: 'flush' }).map((effect) => {
      const frame = effect.type === 'send' ? decodeFrame(effect.frame) : undefined
      return frame?.type === 'ack' ? frame.sessions[0]?.settled : undefined
    })
  }
}

describe('a batch', () => {
  it('acknowledges what has come the other way, and no ACK frame follows', () => {
    const node = new OneNode()
    node.receive(1)
    expect([node.send(), node.flush()]).toEqual([1, []])
    node.receive(2)
    expect([node.flush(), node.send()]).toEqual([[2], undefined])
  })

  it('acknowledges every 16th batch that is not urgent, as an ACK frame would', () => {
    const node = new OneNode()
    const carried = Array.from({ length: 32 }, (_, index) => {
      node.receive(index + 1, { urgent: false })
      const settled = node.send()
      expect(node.receiver.ackNow ? node.flush() : []).toEqual([])
      return settled
    })
    expect(carried.filter((settled) => settled !== undefined)).toEqual([16, 32])
  })

  it('acknowledges nothing to a peer without the feature', () => {
    const node = new OneNode(0)
    node.receive(1)
    expect([node.send(), node.flush()]).toEqual([undefined, [1]])
  })

  it('behind many bytes does not replace the ACK frame', () => {
    const node = new OneNode()
    node.receive(1)
    expect([node.send(100_000), node.flush()]).toEqual([1, [1]])
  })

  it('acknowledges nothing while a rejection is unconfirmed: it would count as delivered', () => {
    const node = new OneNode()
    node.receive(1)
    node.receive(2, { isRejected: true })
    expect([node.send(), node.flush()]).toEqual([undefined, [2]])
  })

  it('does not replace an ACK frame that states new credit', () => {
    const node = new OneNode()
    node.receive(1)
    node.atReceiver({ type: 'pause', paused: true })
    expect([node.send(), node.flush()]).toEqual([undefined, [1]])
  })

  it('acknowledges nothing after HELLO until DATA shows that WELCOME has arrived', () => {
    const node = new OneNode()
    node.receive(1)
    node.hello()
    expect(node.send()).toBeUndefined()
    node.flush()
    node.receive(2)
    expect(node.send()).toBe(2)
  })
})

describe('a sender whose entries DATA acknowledges', () => {
  const senderOf3 = (): OneNode => {
    const node = new OneNode()
    for (let count = 0; count < 3; count++) node.send()
    return node
  }

  it('settles them', () => {
    const node = senderOf3()
    node.acknowledge(2)
    expect(inFlight(node.session)).toBe(1)
  })

  it('ignores a position older than that of an ACK which has overtaken it, and keeps the credit', () => {
    const node = senderOf3()
    node.fromListener({ type: 'ack', sessions: [node.report(2, 0)] })
    node.acknowledge(1)
    expect(node.session).toMatchObject({ settled: 2, received: 2, credit: 0 })
    node.acknowledge(3)
    expect(node.session).toMatchObject({ settled: 3, received: 3, credit: 0 })
  })

  it('ignores one of another incarnation or record of the receiver', () => {
    const node = senderOf3()
    node.acknowledge(2, { incarnation: '00000000000000cc' as Incarnation })
    node.acknowledge(2, { toEpoch: 8 })
    expect(inFlight(node.session)).toBe(3)
  })
})
