/** Recognises an event that is sent again because its confirmation was lost. */
import { remember } from '../../common/base/remember.ts'
import { IN_FLIGHT_MAX } from '../shared/event-window.ts'
import type { Packet } from '../shared/service.ts'

/** A sender repeats only events of its window, which may be confirmed out of order. */
const IDS_MAX = 2 * IN_FLIGHT_MAX
/** As many as the nodes of the largest tested cluster. The one that is quiet for longest goes first. */
const SENDERS_MAX = 1_024

interface Taken {
  readonly from: string
  /** A ring of the latest ids. */
  readonly ids: number[]
  count: number
  highest: number
}

/** The latest events that a server has taken from each client with `maxStallMs`. */
export class TakenEvents {
  readonly #senders = new Map<string, Taken>()
  /** Most events come from the same sender as the last, which saves hashing its name. */
  #last: Taken | undefined

  /** Notes an event. @returns false if it has come before */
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
