/**
 * A fixed-size summary of compacted changes, which can prove that a prefix had none.
 *
 * For each prefix length, a hash table holds the latest compacted revision of the keys that start
 * so. A collision only raises a slot, so a prefix that has changed is never taken for quiet.
 */
import type { Revision } from './store-command.ts'
import { hashWord } from './digest.ts'

const LENGTH_MAX = 64
const SLOTS = 512

/** The summary in a snapshot. */
export interface SavedCompactedKeys {
  readonly since: Revision
  readonly slots: readonly Revision[]
}

/** The summary of one history. */
export class CompactedKeys {
  /** Nothing is known about earlier revisions. */
  readonly #since: Revision
  readonly #slots = new Float64Array(LENGTH_MAX * SLOTS)

  constructor({ since, slots }: SavedCompactedKeys) {
    this.#since = since
    this.#slots.set(slots)
  }

  add(key: string, revision: Revision): void {
    for (let at = 0, hash = 1; at < key.length && at < LENGTH_MAX; at++) {
      hash = hashWord(hash, key.charCodeAt(at))
      this.#slots[at * SLOTS + (hash & (SLOTS - 1))] = revision
    }
  }

  /** Returns true only if no compacted change from `first` on has the prefix. */
  isQuiet(prefix: string, first: Revision): boolean {
    if (first < this.#since) return false
    for (let at = 0, hash = 1; at < prefix.length && at < LENGTH_MAX; at++) {
      hash = hashWord(hash, prefix.charCodeAt(at))
      if ((this.#slots[at * SLOTS + (hash & (SLOTS - 1))] as Revision) < first) return true
    }
    return false
  }

  save(): SavedCompactedKeys {
    return { since: this.#since, slots: [...this.#slots] }
  }
}
