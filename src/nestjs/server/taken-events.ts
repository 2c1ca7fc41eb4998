/** Deduplicates events that are resent because their confirmation was lost. */
import { remember } from '../../common/base/remember.ts'
import { IN_FLIGHT_MAX } from '../shared/event-window.ts'
import type { Packet } from '../shared/service.ts'

/**
 * The number of event ids to remember per sender. A sender resends only events that are in flight,
 * but those may be confirmed out of order.
 */
const IDS_MAX = 2 * IN_FLIGHT_MAX
/**
 * Maximum number of senders to remember: about the size of the largest cluster tested without NATS.
 * The least recently seen sender is evicted first.
 */
const SENDERS_MAX = 1_024

interface Taken {
  readonly from: string
  /** A ring buffer of the latest event ids. */
  readonly ids: number[]
  count: number
  highest: number
}

/**
 * The latest event ids that a server has accepted from each sender that can resend events (see
 * `maxStallMs`).
 */
export class TakenEvents {
  readonly #senders = new Map<string, Taken>()
  /** Caches the last sender, which saves a map lookup for most events. */
  #last: Taken | undefined

  /**
   * Records an event.
   * @returns false if it is a duplicate
   */
  take({ id, from }: Packet): boolean {
    if (typeof id !== 'number' || typeof from !== 'string') return true
    const taken = this.#last?.from === from ? this.#last : this.#switchSender(from)
    if (id <= taken.highest && taken.ids.includes(id)) return false
    taken.ids[taken.count++ % IDS_MAX] = id
    taken.highest = Math.max(taken.highest, id)
    return true
  }

  #switchSender(from: string): Taken {
    this.#last = this.#senders.get(from) ?? { from, ids: [], count: 0, highest: 0 }
    remember(this.#senders, from, this.#last, SENDERS_MAX)
    return this.#last
  }
}
