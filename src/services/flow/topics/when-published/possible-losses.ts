/** Remembers which topics may have lost a message, until a call has reported that. */
import { remember } from '../../../../common/base/remember.ts'
import type { Mesh } from '../../association/mesh.ts'
import { peerRecordsMaxOf } from '../../directory/record.ts'

/** Topics may be made from data, so it remembers only as many as a node can listen to. */
export class PossibleLosses {
  readonly #mesh: Mesh
  /** The topics in doubt, each with whether a call has reported that. */
  readonly #topics = new Map<string, boolean>()

  constructor(mesh: Mesh) {
    this.#mesh = mesh
  }

  has(topic: string): boolean {
    return this.#topics.has(topic)
  }

  /** @returns false if the topic had an unreported doubt already */
  add(topic: string): boolean {
    if (this.#topics.get(topic) === false) return false
    remember(this.#topics, topic, false, peerRecordsMaxOf(this.#mesh.limits))
    return true
  }

  reported(topic: string): void {
    if (this.#topics.has(topic)) this.#topics.set(topic, true)
  }

  /** Ends a reported doubt before a message. */
  publishing(topic: string): void {
    if (this.#topics.get(topic) === true) this.#topics.delete(topic)
  }
}
