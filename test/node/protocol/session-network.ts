/**
 * The base of the session harnesses: links and one receiver on a virtual clock, with a wire that
 * can lose, double, delay and reorder frames, and break.
 */
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import type { Incarnation } from '../../../src/common/model/envelope.ts'
import {
  type Link,
  type LinkEffect,
  type LinkEvent,
  createLink,
} from '../../../src/node/protocol/link/link-state.ts'
import { stepLink } from '../../../src/node/protocol/link/link.ts'
import type { LinkTuning } from '../../../src/node/protocol/link/tuning.ts'
import {
  type Receiver,
  type ReceiverEffect,
  type ReceiverEvent,
  createReceiver,
} from '../../../src/node/protocol/receiver/receiver-state.ts'
import { stepReceiver } from '../../../src/node/protocol/receiver/receiver.ts'
import type { InboundBatch } from '../../../src/node/protocol/session/inbound-session.ts'
import { decodeFrame } from '../../../src/node/protocol/wire/decode-frame.ts'
import { NO_CHALLENGES, PLAIN_LINK, PLAIN_RECEIVER } from './plain.ts'

/** One address of the receiver, with the link to it. */
export interface TestLink {
  readonly name: string
  readonly link: Link
  connection: number
  reachable: boolean
}

/** Where the links lead, and how both ends are set up. */
interface Layout {
  readonly pid: number
  readonly windowBytes: number
  readonly linkNames: readonly string[]
  readonly tuning: LinkTuning
}

export abstract class SessionNetwork {
  nowMs = 0
  incarnation = 1
  /** Probabilities and delay of faults per frame. */
  faults = { lose: 0, double: 0, delayMaxMs: 0 }
  receiver: Receiver
  readonly random: () => number
  readonly testLinks: TestLink[]
  /** The receiver reads no frames. */
  protected stopped = false
  readonly #layout: Layout
  /** In the order in which they fire. */
  readonly #timers: { readonly atMs: number; readonly work: () => void }[] = []
  #receiverEvents: ReceiverEvent[] | undefined

  constructor(seed: number, layout: Layout) {
    const { pid, linkNames, tuning } = (this.#layout = layout)
    this.random = seededRandom(seed)
    this.testLinks = linkNames.map((name) => {
      const link = createLink({ cluster: 'lab', to: pid, ...PLAIN_LINK, tuning }, 0)
      return { name, link, connection: 0, reachable: true }
    })
    this.receiver = this.createReceiver()
  }

  protected abstract afterLinkStep(
    testLink: TestLink,
    event: LinkEvent,
    effects: readonly LinkEffect[],
  ): void
  protected abstract afterReceiverStep(effects: readonly ReceiverEffect[]): void
  protected abstract deliver(batch: InboundBatch): void

  /** Advances the virtual clock. */
  run(ms: number): void {
    const endMs = this.nowMs + ms
    while (this.#timers.length > 0 && this.#timers[0]!.atMs <= endMs) {
      const { atMs, work } = this.#timers.shift()!
      this.nowMs = Math.max(this.nowMs, atMs)
      work()
    }
    this.nowMs = endMs
  }

  later(ms: number, work: () => void): void {
    const atMs = this.nowMs + ms
    this.#timers.splice(this.#timers.findLastIndex((one) => one.atMs <= atMs) + 1, 0, {
      atMs,
      work,
    })
  }

  /** Steps the receiver, after the effects of a step that is not finished. */
  atReceiver(event: ReceiverEvent): void {
    if (this.#receiverEvents !== undefined) return void this.#receiverEvents.push(event)
    for (const next of (this.#receiverEvents = [event])) this.#stepReceiver(next)
    this.#receiverEvents = undefined
  }

  protected stepLink(testLink: TestLink, event: LinkEvent): void {
    const { link } = testLink
    const [, effects] = stepLink(link, event, { nowMs: this.nowMs, random: this.random })
    for (const effect of effects) {
      if (effect.type === 'dial') this.#dial(testLink)
      else if (effect.type === 'disconnect') testLink.connection++
      else if (effect.type === 'send') this.#toReceiver(testLink, effect.frame)
    }
    this.afterLinkStep(testLink, event, effects)
    if (link.nextTickMs === Infinity) return
    this.later(Math.max(0, link.nextTickMs - this.nowMs), () => {
      if (link.nextTickMs <= this.nowMs) this.stepLink(testLink, { type: 'tick', lagMs: 0 })
    })
  }

  protected createReceiver(): Receiver {
    const { pid, windowBytes } = this.#layout
    const incarnation = `00000000000000b${this.incarnation % 10}` as Incarnation
    return createReceiver({
      pid,
      incarnation,
      cluster: 'lab',
      windowBytes,
      maxMessageBytes: 1_000,
      ...PLAIN_RECEIVER,
    })
  }

  #stepReceiver(event: ReceiverEvent): void {
    const { incarnation } = this
    const [receiver, effects] = stepReceiver(this.receiver, event, NO_CHALLENGES)
    this.receiver = receiver
    for (const effect of effects) {
      if (effect.type === 'send') this.#toLink(effect.connection, effect.frame)
      if (effect.type === 'deliver') this.deliver(effect.batch)
    }
    if (receiver.pendingAcks.length > 0) {
      this.later(0, () => incarnation === this.incarnation && this.atReceiver({ type: 'flush' }))
    }
    this.afterReceiverStep(effects)
  }

  #dial(testLink: TestLink): void {
    const connection = ++testLink.connection
    this.later(1, () => {
      if (connection !== testLink.connection) return
      this.stepLink(
        testLink,
        testLink.reachable ? { type: 'opened' } : { type: 'closed', reason: 'refused' },
      )
    })
  }

  #toReceiver(testLink: TestLink, bytes: readonly Uint8Array[]): void {
    const connection = `${testLink.name}${testLink.connection}`
    this.#transmit(testLink, connection, () => {
      if (!this.stopped) this.atReceiver({ type: 'frame', connection, frame: decodeFrame(bytes) })
    })
  }

  #toLink(connection: string, bytes: readonly Uint8Array[]): void {
    const testLink = this.testLinks.find(({ name }) => connection.startsWith(name))
    this.#transmit(testLink, connection, () =>
      this.stepLink(testLink!, { type: 'frame', frame: decodeFrame(bytes) }),
    )
  }

  /** A frame arrives only while its connection and the receiver are the same. */
  #transmit(testLink: TestLink | undefined, connection: string, take: () => void): void {
    const { incarnation, faults } = this
    const arrive = (): void => {
      if (
        connection === `${testLink?.name}${testLink?.connection}` &&
        incarnation === this.incarnation
      )
        take()
    }
    if (this.random() < faults.lose) return
    this.later(1 + this.random() * faults.delayMaxMs, arrive)
    if (this.random() < faults.double) this.later(1 + this.random() * faults.delayMaxMs, arrive)
  }
}
