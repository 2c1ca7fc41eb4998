/** The class `LateRequests`. */
import type { History } from '../../services/flow/streams/calling/call-setup.ts'
import { fnv1a } from '../../services/flow/streams/calling/key-owner.ts'

const REMEMBERED_MAX = 65_536
const HASHED_LENGTH = 1_024

/**
 * Recognises the retry of a request that was shed or timed out, since Nest presents a retry as a
 * new call. A false positive only waits behind other requests at an overloaded service.
 */
export class LateRequests {
  readonly #hashes = new Set<number>()

  /** Returns the retry history for a new request. */
  historyOf(text: string): History {
    return { wasTooLate: this.#hashes.size > 0 && this.#hashes.delete(hashOf(text)) }
  }

  ended(text: string, { wasTooLate }: History): void {
    if (!wasTooLate) return
    if (this.#hashes.size >= REMEMBERED_MAX) this.#hashes.clear()
    this.#hashes.add(hashOf(text))
  }
}

function hashOf(text: string): number {
  return fnv1a(text.slice(0, HASHED_LENGTH)) ^ text.length
}
