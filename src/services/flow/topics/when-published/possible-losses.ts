/** Remembers which topics have had a possible loss, until a call of `whenPublished` has reported that. */
import { remember } from '../../../../common/base/remember.ts'
import type { Mesh } from '../../association/mesh.ts'
import { peerRecordsMaxOf } from '../../directory/record.ts'

/**
 * The topics with a possible loss. Names may be made from data, so it keeps only as many as a node
 * can listen to.
 */
export class PossibleLosses {
  readonly #mesh: Mesh
  /** Maps each topic with a possible loss to whether a call has reported that. */
  readonly #topics = new Map<string, boolean>()

  constructor(mesh: Mesh) {
    this.#mesh = mesh
  }

  has(topic: string): boolean {
    return this.#topics.has(topic)
  }

  /** Notes a possible loss. @returns false if the topic had an unreported one already */
  add(topic: string): boolean {
    if (this.#topics.get(topic) === false) return false
    remember(this.#topics, topic, false, peerRecordsMaxOf(this.#mesh.limits))
    return true
  }

  reported(topic: string): void {
    if (this.#topics.has(topic)) this.#topics.set(topic, true)
  }

  /** Forgets a topic's possible loss at its next message, if a call has reported it. */
  publishing(topic: string): void {
    if (this.#topics.get(topic) === true) this.#topics.delete(topic)
  }
}
