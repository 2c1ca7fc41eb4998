/** How far a feed has come in each publisher's entries of each subject. */
import type { Incarnation } from '../../../common/model/envelope.ts'
import type { Entry } from './entry.ts'

/** Every restart is a new publisher, so the oldest are forgotten. */
const PUBLISHERS_MAX = 1_024

type Stamps = Map<Incarnation, number>

/** Outlives the entries, so that a fetch does not bring back what was emitted and then evicted. */
export class Marks {
  readonly #subjects = new Map<string, Stamps>()
  /** By publisher, the highest mark of the subjects that were forgotten. */
  #floor: Stamps | undefined

  /** Returns the stamp of the publisher's last entry of this subject that has passed, or 0. */
  of({ subject, incarnation }: Entry): number {
    return this.#subjects.get(subject)?.get(incarnation) ?? this.#floor?.get(incarnation) ?? 0
  }

  set({ subject, incarnation, stamp }: Entry): void {
    const stamps = this.#subjects.get(subject) ?? new Map()
    this.#subjects.set(subject, stamps)
    raise(stamps, incarnation, stamp)
  }

  forget(subject: string): void {
    for (const [incarnation, stamp] of this.#subjects.get(subject) ?? [])
      raise((this.#floor ??= new Map()), incarnation, stamp)
    this.#subjects.delete(subject)
  }
}

function raise(stamps: Stamps, incarnation: Incarnation, stamp: number): void {
  stamps.set(incarnation, Math.max(stamp, stamps.get(incarnation) ?? 0))
  if (stamps.size <= PUBLISHERS_MAX) return
  stamps.delete([...stamps].reduce((one, other) => (other[1] < one[1] ? other : one))[0])
}
