/**
 * How far a feed has come in each publisher's entries of each subject. A *watermark* is the stamp
 * of the last entry that has passed, so a fetched entry at or below it is a repeat.
 *
 * Every restart is a new publisher, so a watermark for each pair would grow without a limit. A
 * watermark is therefore *retired* once its publisher has gone and later entries have replaced its
 * own. Two upper bounds then stand for it: one per subject, and one per publisher. Neither would do
 * alone. The first would hide a new publisher with a slow clock, and the second a subject that has
 * yet to be fetched.
 *
 * A watermark takes about 70 bytes, outside `retainBytes`.
 */
import type { Incarnation } from '../../../../common/model/envelope.ts'
import { type Entry, compareEntries } from '../history/entry.ts'

/**
 * The most publishers for which a bound of former watermarks is kept, in about 70 kB. The oldest go
 * first.
 */
const PUBLISHERS_MAX = 1_024

type Stamps = Map<Incarnation, number>

interface SubjectWatermarks {
  readonly stamps: Stamps
  /** The highest of the subject's retired watermarks, or 0. */
  retired: number
  /**
   * The subject's latest entry that has passed, of any publisher. It is needed only with `retain:
   * 1`.
   */
  latest: Entry | undefined
}

/**
 * The watermarks of one feed. They outlive their entries, so that a fetch does not bring back an
 * evicted one.
 */
export class Watermarks {
  readonly #subjects = new Map<string, SubjectWatermarks>()
  /** By publisher, the highest watermark that it had in any subject which has left the history. */
  #floor: Stamps | undefined
  /** By publisher, the highest of its retired watermarks. */
  #retired: Stamps | undefined

  get subjects(): string[] {
    return [...this.#subjects.keys()]
  }

  copyFrom(other: Watermarks, subjects: readonly string[]): void {
    this.#floor = other.#floor && new Map(other.#floor)
    this.#retired = other.#retired && new Map(other.#retired)
    for (const subject of subjects) {
      const watermarks = other.#subjects.get(subject)
      if (watermarks)
        this.#subjects.set(subject, { ...watermarks, stamps: new Map(watermarks.stamps) })
    }
  }

  /**
   * Returns the watermark for an entry's publisher and subject. If that was retired or forgotten,
   * it returns an upper bound.
   */
  of({ subject, incarnation }: Entry): number {
    const watermarks = this.#subjects.get(subject)
    const stamp = watermarks?.stamps.get(incarnation)
    if (stamp !== undefined) return stamp
    const retired = Math.min(watermarks?.retired ?? 0, this.#retired?.get(incarnation) ?? 0)
    return Math.max(retired, this.#floor?.get(incarnation) ?? 0)
  }

  /** For tests: the number of publishers that have a watermark of their own for a subject. */
  sizeOf(subject: string): number {
    return this.#subjects.get(subject)?.stamps.size ?? 0
  }

  /**
   * Raises the watermark to an entry's stamp. @returns whether a further publisher now has a
   * watermark for the subject
   */
  set({ subject, incarnation, stamp }: Entry): boolean {
    const { stamps } = this.#open(subject)
    const former = stamps.get(incarnation)
    stamps.set(incarnation, Math.max(stamp, former ?? 0))
    return former === undefined && stamps.size > 1
  }

  isLatest(entry: Entry): boolean {
    return compareEntries(entry, this.#subjects.get(entry.subject)?.latest ?? entry) >= 0
  }

  /** Notes an entry as its subject's latest. @returns false if a later one has passed */
  setLatest(entry: Entry): boolean {
    if (!this.isLatest(entry)) return false
    this.#open(entry.subject).latest = entry
    return true
  }

  /**
   * Replaces the watermarks below a subject's oldest retained entry by upper bounds, unless their
   * publisher still runs.
   */
  retire(oldest: Entry, running: ReadonlySet<Incarnation>): void {
    const watermarks = this.#open(oldest.subject)
    for (const [incarnation, stamp] of watermarks.stamps) {
      if (stamp >= oldest.stamp || running.has(incarnation)) continue
      watermarks.stamps.delete(incarnation)
      watermarks.retired = Math.max(watermarks.retired, stamp)
      raise((this.#retired ??= new Map()), incarnation, stamp)
    }
  }

  forget(subject: string): void {
    for (const [incarnation, stamp] of this.#subjects.get(subject)?.stamps ?? [])
      raise((this.#floor ??= new Map()), incarnation, stamp)
    this.#subjects.delete(subject)
  }

  #open(subject: string): SubjectWatermarks {
    let watermarks = this.#subjects.get(subject)
    if (watermarks === undefined)
      this.#subjects.set(
        subject,
        (watermarks = { stamps: new Map(), retired: 0, latest: undefined }),
      )
    return watermarks
  }
}

function raise(stamps: Stamps, incarnation: Incarnation, stamp: number): void {
  stamps.set(incarnation, Math.max(stamp, stamps.get(incarnation) ?? 0))
  if (stamps.size <= PUBLISHERS_MAX) return
  stamps.delete([...stamps].reduce((one, other) => (other[1] < one[1] ? other : one))[0])
}
