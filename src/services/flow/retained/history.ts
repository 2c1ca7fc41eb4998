/** The last entries of each subject. Histories that are given the same entries end up equal. */
import { type Entry, compareEntries, sizeOf } from './entry.ts'

/** What a subject is counted as, beside its entries. */
const SUBJECT_BYTES = 768

/** The limits of a history. */
export interface Retention {
  /** Messages per subject. */
  readonly count: number
  readonly bytes: number
  readonly ageMs: number
}

/** The entries of a subject are in their order. A clearing can only be the first. */
export class History {
  bytes = 0
  /** The subject that was written least recently comes first. */
  readonly #subjects = new Map<string, Entry[]>()
  readonly #retention: Retention
  readonly #onForgotten: ((subject: string) => void) | undefined

  constructor(retention: Retention, onForgotten?: (subject: string) => void) {
    this.#retention = retention
    this.#onForgotten = onForgotten
  }

  get isEmpty(): boolean {
    return this.#subjects.size === 0
  }

  subjects(): Iterable<string> {
    return this.#subjects.keys()
  }

  has(subject: string): boolean {
    return this.#subjects.has(subject)
  }

  /** Returns the entries of a subject that have not expired. */
  of(subject: string, nowMs: number): Entry[] {
    const sinceMs = nowMs - this.#retention.ageMs
    return this.#subjects.get(subject)?.filter(({ bornMs }) => bornMs > sinceMs) ?? []
  }

  /** Adds an entry, unless it is there, or later ones have replaced it. */
  add(entry: Entry): void {
    const { subject } = entry
    const entries = this.#subjects.get(subject) ?? []
    const at = entries.findLastIndex((one) => compareEntries(one, entry) <= 0) + 1
    const before = entries[at - 1]
    if (before === undefined ? entries[0]?.isClearing : compareEntries(before, entry) === 0) return
    if (!this.#subjects.delete(subject)) this.bytes += SUBJECT_BYTES
    this.#subjects.set(subject, entries)
    entries.splice(at, 0, entry)
    this.bytes += sizeOf(entry)
    if (entry.isClearing) this.#remove(entries, 0, at)
    const first = entries[0]?.isClearing === true ? 1 : 0
    this.#remove(entries, first, entries.length - first - this.#retention.count)
    if (this.bytes > this.#retention.bytes) this.#evict()
  }

  expire(nowMs: number): void {
    for (const [subject, entries] of this.#subjects) {
      const kept = this.of(subject, nowMs)
      if (kept.length === 0) this.forget(subject)
      else if (kept.length < entries.length) {
        this.bytes -= bytesOf(entries) - bytesOf(kept)
        this.#subjects.set(subject, kept)
      }
    }
  }

  forget(subject: string): void {
    this.bytes -= SUBJECT_BYTES + bytesOf(this.#subjects.get(subject) ?? [])
    this.#subjects.delete(subject)
    this.#onForgotten?.(subject)
  }

  #remove(entries: Entry[], at: number, count: number): void {
    if (count > 0) this.bytes -= bytesOf(entries.splice(at, count))
  }

  #evict(): void {
    const isFull = (): boolean => this.bytes > this.#retention.bytes
    for (const [subject, entries] of this.#subjects) {
      while (isFull() && entries.length > 1) this.#remove(entries, 0, 1)
      if (!isFull()) return
      this.forget(subject)
    }
  }
}

function bytesOf(entries: readonly Entry[]): number {
  return entries.reduce((sum, entry) => sum + sizeOf(entry), 0)
}
