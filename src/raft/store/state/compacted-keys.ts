/**
 * A fixed-size summary of compacted changes, which can prove that no key with a given prefix
 * changed.
 *
 * For each prefix length, a hash table maps a prefix to the latest compacted revision of its keys.
 * A collision can only raise that revision, so a changed prefix is never reported as unchanged.
 */
import type { Revision } from './store-command.ts'
import { hashWord } from './digest.ts'

const LENGTH_MAX = 64
const SLOTS = 512

/** The summary as saved in a snapshot. */
export interface SavedCompactedKeys {
  readonly since: Revision
  readonly slots: readonly Revision[]
}

/** The summary of the keys whose changes were compacted out of a `History`. */
export class CompactedKeys {
  /** The first revision that the summary covers. */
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

  /**
   * Returns true only if no compacted change from revision `first` on has a key with this prefix.
   */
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
