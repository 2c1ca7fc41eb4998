/** How far a feed has come in each publisher's entries of each subject. */
import type { Incarnation } from '../../../common/model/envelope.ts'
import { type Entry, compareEntries } from './entry.ts'

/** Every restart is a new publisher, so the oldest are forgotten. */
const PUBLISHERS_MAX = 1_024

type Stamps = Map<Incarnation, number>

/** Marks outlive the entries, so that a fetch does not bring back what was emitted and then evicted. */
export class Marks {
  readonly #subjects = new Map<string, Stamps>()
  /** By publisher, the highest mark of the subjects that were forgotten. */
  #floor: Stamps | undefined
  /** With one message per subject: the latest entry that has passed, of any publisher. */
  readonly #latest = new Map<string, Entry>()

  copyFrom(other: Marks, subjects: readonly string[]): void {
    this.#floor = other.#floor && new Map(other.#floor)
    for (const subject of subjects) {
      const latest = other.#latest.get(subject)
      this.#subjects.set(subject, new Map(other.#subjects.get(subject)))
      if (latest !== undefined) this.#latest.set(subject, latest)
    }
  }

  /** Returns the stamp of the publisher's last entry of this subject that has passed, or 0. */
  of({ subject, incarnation }: Entry): number {
    return this.#subjects.get(subject)?.get(incarnation) ?? this.#floor?.get(incarnation) ?? 0
  }

  set({ subject, incarnation, stamp }: Entry): void {
    const stamps = this.#subjects.get(subject) ?? new Map()
    this.#subjects.set(subject, stamps)
    raise(stamps, incarnation, stamp)
  }

  /** @returns false if a later entry of the subject has passed */
  setLatest(entry: Entry): boolean {
    const latest = this.#latest.get(entry.subject)
    if (latest !== undefined && compareEntries(entry, latest) < 0) return false
    this.#latest.set(entry.subject, entry)
    return true
  }

  forget(subject: string): void {
    for (const [incarnation, stamp] of this.#subjects.get(subject) ?? [])
      raise((this.#floor ??= new Map()), incarnation, stamp)
    this.#subjects.delete(subject)
    this.#latest.delete(subject)
  }
}

function raise(stamps: Stamps, incarnation: Incarnation, stamp: number): void {
  stamps.set(incarnation, Math.max(stamp, stamps.get(incarnation) ?? 0))
  if (stamps.size <= PUBLISHERS_MAX) return
  stamps.delete([...stamps].reduce((one, other) => (other[1] < one[1] ? other : one))[0])
}
