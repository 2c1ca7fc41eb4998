/**
 * Carries the envelopes that a node sends to itself, through `withSelf`, from its outbox to its
 * inbox.
 */
import type { DeadReason } from '../../common/model/dead-letter.ts'
import type { Envelope, Incarnation, MsgId, OutgoingEnvelope } from '../../common/model/envelope.ts'
import { optionalFields } from '../../common/model/envelope.ts'
import { type BufSize, type Limits, reserveOf } from '../../common/model/limits.ts'
import type { BurstMemory } from '../../common/ports/facilities/burst-memory.ts'
import { type Environment, runTask } from '../../common/ports/environment.ts'
import type { LocalEnvelope, Loopback } from '../../common/ports/loopback.ts'
import type { Receipts } from '../../common/ports/mailbox.ts'
import { ownEnvelopes } from '../../common/ports/own-marks.ts'
import type { Entry } from '../protocol/session/entries.ts'
import { sizeOf, wholeBody } from '../protocol/wire/entry.ts'
import type { Inbox } from '../receiving/inbox.ts'
import { Delivery, type DeliveryQueue } from './delivery.ts'
import type { Dispatcher } from './dispatcher.ts'
import type { EncodedEnvelope } from './envelope-encoder.ts'

/** The memory of a queued envelope, apart from its encoded bytes and their decoded copy. */
const ENVELOPE_BYTES = 512

interface LoopbackParts {
  readonly environment: Environment
  readonly incarnation: Incarnation
  readonly limits: BufSize & Pick<Limits, 'bufBytes'>
  readonly bursts: BurstMemory
  readonly dispatcher: Dispatcher
  readonly inbox: Inbox
}

/**
 * Encodes and decodes each envelope as if it went to a peer, and passes it to the inbox in a later
 * task.
 */
export class NodeLoopback implements Loopback, DeliveryQueue {
  readonly #parts: LoopbackParts
  #batch: LocalEnvelope[] = []
  /** The number of envelopes that the inbox has not taken yet. */
  #count = 0
  #bytes = 0

  constructor(parts: LoopbackParts) {
    this.#parts = parts
  }

  get late(): DeliveryQueue['late'] {
    return this.#parts.dispatcher.late
  }

  /**
   * For tests: the bytes still counted against `bufBytes` while the queue is empty. Anything but 0
   * is a leak.
   */
  get idleBytes(): number {
    return this.#count === 0 ? this.#bytes : 0
  }

  /** For tests: the dispatcher and inbox, so that simulations can check their invariants. */
  get ends(): Pick<LoopbackParts, 'dispatcher' | 'inbox'> {
    return this.#parts
  }

  send(envelope: OutgoingEnvelope): MsgId | undefined {
    const encoded = this.#parts.dispatcher.encode(envelope)
    if (encoded !== undefined) this.#enqueue(encoded, undefined)
    return encoded?.msgId
  }

  deliver(envelope: OutgoingEnvelope): Receipts | undefined {
    const { dispatcher } = this.#parts
    const encoded = dispatcher.encode(envelope)
    return encoded && new Delivery(encoded, dispatcher.pid, this).receipts
  }

  sendDelivery(delivery: Delivery): Entry | undefined {
    return this.#enqueue(delivery.encoded, delivery)
  }

  cancelDelivery(): boolean {
    return false
  }

  #enqueue(encoded: EncodedEnvelope, delivery: Delivery | undefined): Entry | undefined {
    const { environment, incarnation, limits, bursts, dispatcher, inbox } = this.#parts
    const { entry, copy } = dispatcher.sendToSelf(encoded, delivery)
    const bytes = sizeOf(entry)
    const burstBytes = this.#count < reserveOf(limits) ? 0 : ENVELOPE_BYTES + 2 * bytes
    const reason = this.#refusal(entry, burstBytes)
    if (reason !== undefined) return void dispatcher.giveUpOwn(entry, reason)
    const { pid, msg } = copy
    const { msgId } = encoded
    const envelope: Envelope = { pid, incarnation, msgId, ...optionalFields(copy), msg }
    ownEnvelopes.add(envelope)
    bursts.bytes += burstBytes
    this.#count++
    this.#bytes += bytes
    const take = (): boolean => {
      bursts.bytes -= burstBytes
      this.#count--
      this.#bytes -= bytes
      inbox.probe?.received(envelope, () => wholeBody(entry))
      delivery?.delivered()
      return inbox.gate?.(envelope) !== false
    }
    const abandon = (): void => dispatcher.giveUpOwn(entry, 'closed')
    if (this.#batch.push({ envelope, bytes, take, abandon }) === 1) {
      // Use a task, not a microtask, or a node that keeps answering itself would never read its
      // sockets.
      runTask(environment, () => this.flush())
    }
    return entry
  }

  /** Passes the queued envelopes to the inbox. */
  flush(): void {
    const batch = this.#batch
    this.#batch = []
    if (batch.length > 0) this.#parts.inbox.add(batch)
  }

  #refusal(entry: Entry, burstBytes: number): DeadReason | undefined {
    const { incarnation, limits, bursts, dispatcher } = this.#parts
    if (dispatcher.isStopped) return 'closed'
    if ((entry.toIncarnation ?? incarnation) !== incarnation) return 'peer-restarted'
    const isFull = this.#count >= limits.bufSize || this.#bytes >= limits.bufBytes
    return isFull || (burstBytes > 0 && !bursts.admits(burstBytes, true)) ? 'queue-full' : undefined
  }
}
