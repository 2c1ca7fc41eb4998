/** Counts what goes into one reply or page. */
import type { StoreRecord } from '../state/store-record.ts'
import { countValues } from '../state/stored-value.ts'

/** Upper bounds for what a record or an answer needs beyond keys and values. */
const ITEM_BYTES = 48
const ITEM_VALUES = 16

/** The room left in a reply. The first record always fits, so that every reply makes progress. */
export class ReplyRoom {
  #bytes: number
  #values: number
  #isEmpty = true

  /** @param values for a reply with decoded values */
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
