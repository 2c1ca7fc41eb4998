/** Tracks the size of one reply or page. */
import type { StoreRecord } from '../state/store-record.ts'

/** Upper bound for the overhead of one record or answer, excluding keys and values. */
const ITEM_BYTES = 48

/**
 * The space left in a reply. A record always fits into an empty reply, so that every reply makes
 * progress.
 */
export class ReplyRoom {
  #bytes: number
  #isEmpty = true

  constructor(bytes: number) {
    this.#bytes = bytes
  }

  get isFull(): boolean {
    return this.#bytes < 0
  }

  readonly fits = ({ key, value }: StoreRecord): boolean => {
    this.#bytes -= ITEM_BYTES + 3 * key.length + (value?.length ?? 0)
    const fits = this.#isEmpty || !this.isFull
    this.#isEmpty = false
    return fits
  }

  countAnswer(): void {
    this.#bytes -= ITEM_BYTES
    this.#isEmpty = false
  }
}
