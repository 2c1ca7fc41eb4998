/** Tracks the size of one reply or page. */
import type { StoreRecord } from '../state/store-record.ts'
import { countValues } from '../state/stored-value.ts'

/** Upper bounds for the overhead of one record or answer, excluding keys and values. */
const ITEM_BYTES = 48
const ITEM_VALUES = 16

/**
 * The space left in a reply. A record always fits into an empty reply, so that every reply makes
 * progress.
 */
export class ReplyRoom {
  #bytes: number
  #values: number
  #isEmpty = true

  /** @param values the limit on the number of values, for a reply that carries them decoded */
  constructor(bytes: number, values: number = Infinity) {
    this.#bytes = bytes
    this.#values = values
  }

  get isFull(): boolean {
    return this.#bytes < 0 || this.#values < 0
  }

  readonly fits = ({ key, value }: StoreRecord): boolean => {
    this.#bytes -= ITEM_BYTES + 3 * key.length + (value?.length ?? 0)
    if (this.#values < Infinity) this.#values -= ITEM_VALUES + (value ? countValues(value) : 0)
    const fits = this.#isEmpty || !this.isFull
    this.#isEmpty = false
    return fits
  }

  countAnswer(): void {
    this.#bytes -= ITEM_BYTES
    this.#isEmpty = false
  }
}
