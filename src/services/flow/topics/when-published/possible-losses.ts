/**
 * Remembers the topics on which a listener may have missed a message, until `whenPublished` has
 * reported that by emitting false.
 */
import { remember } from '../../../../common/base/remember.ts'
import type { Mesh } from '../../association/mesh.ts'
import { peerRecordsMaxOf } from '../../directory/record.ts'

/**
 * The topics on which a listener may have missed a message. Names may be generated from data, so
 * their number is capped at the most topics that a node can listen to.
 */
export class PossibleLosses {
  readonly #mesh: Mesh
  /** Maps each topic with a possible loss to whether `whenPublished` has reported the loss. */
  readonly #topics = new Map<string, boolean>()

  constructor(mesh: Mesh) {
    this.#mesh = mesh
  }

  has(topic: string): boolean {
    return this.#topics.has(topic)
  }

  /**
   * Records that a listener may have missed a message.
   * @returns false if the topic already had an unreported loss
   */
  add(topic: string): boolean {
    if (this.#topics.get(topic) === false) return false
    remember(this.#topics, topic, false, peerRecordsMaxOf(this.#mesh.limits))
    return true
  }

  reported(topic: string): void {
    if (this.#topics.has(topic)) this.#topics.set(topic, true)
  }

  /**
   * Called for each published message. Clears the topic's possible loss if `whenPublished` has
   * already reported it.
   */
  publishing(topic: string): void {
    if (this.#topics.get(topic) === true) this.#topics.delete(topic)
  }
}
