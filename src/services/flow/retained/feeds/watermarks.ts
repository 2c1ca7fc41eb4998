/**
 * Deduplicates the entries of a feed. A *watermark* is the timestamp of the last entry emitted for
 * one publisher and subject, so a fetched entry at or below it is a duplicate.
 *
 * Every restart is a new publisher, so the number of watermarks would grow without limit. A
 * watermark is therefore *retired* once its publisher has gone and later entries have replaced that
 * publisher's entries. Two upper bounds then stand in for it: one per subject, and one per
 * publisher. Both are needed. The first alone would hide a new publisher with a slow clock, and the
 * second alone would hide a subject that has yet to be fetched.
 *
 * A watermark takes about 70 bytes, which are not charged to `retainBytes`.
 */
import type { Incarnation } from '../../../../common/model/envelope.ts'
import { type Entry, compareEntries } from '../history/entry.ts'

/**
 * The most publishers for which to keep an upper bound on their discarded watermarks (about 70 kB
 * in all). The oldest are evicted first.
 */
const PUBLISHERS_MAX = 1_024

type Stamps = Map<Incarnation, number>

interface SubjectWatermarks {
  readonly stamps: Stamps
  /** The highest of this subject's watermarks that `retire` has discarded, or 0. */
  retired: number
  /**
   * The latest entry emitted for this subject, from any publisher. It is needed only with
   * `retain: 1`.
   */
  latest: Entry | undefined
}

/**
 * The last timestamp that one feed has emitted for each publisher and subject. These watermarks
 * outlive their entries, so that a fetch does not bring back an evicted entry.
 */
export class Watermarks {
  readonly #subjects = new Map<string, SubjectWatermarks>()
  /** Maps each publisher to its highest watermark among the subjects that have left the history. */
  #floor: Stamps | undefined
  /** Maps each publisher to the highest of its watermarks that `retire` has discarded. */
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
   * Returns the watermark (last emitted timestamp) for an entry's publisher and subject, or an
   * upper bound if the exact value was discarded.
   */
  of({ subject, incarnation }: Entry): number {
    const watermarks = this.#subjects.get(subject)
    const stamp = watermarks?.stamps.get(incarnation)
    if (stamp !== undefined) return stamp
    const retired = Math.min(watermarks?.retired ?? 0, this.#retired?.get(incarnation) ?? 0)
    return Math.max(retired, this.#floor?.get(incarnation) ?? 0)
  }

  /** For tests: returns how many publishers have an exact watermark for a subject. */
  sizeOf(subject: string): number {
    return this.#subjects.get(subject)?.stamps.size ?? 0
  }

  /**
   * Raises the watermark for an entry's publisher and subject to the entry's timestamp.
   * @returns whether this publisher is new to a subject that already had another publisher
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

  /**
   * Records an entry as the latest of its subject.
   * @returns false if a later entry is already recorded
   */
  setLatest(entry: Entry): boolean {
    if (!this.isLatest(entry)) return false
    this.#open(entry.subject).latest = entry
    return true
  }

  /**
   * Frees the watermarks that are older than a subject's oldest retained entry, and keeps only
   * upper bounds for them. Publishers that are still running are exempt.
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
