/** Rate-limits repeated log records. A peer that is down can cause thousands per second. */
import { type SchedulerLike, type Subscription, timer } from 'rxjs'
import type { LogRecord } from './log-records.ts'
import { throwSiteOf } from '../common/ports/facilities/error-reports.ts'

/** The repeats of one record in the current interval. */
interface Repetitions {
  latest: LogRecord
  count: number
  readonly interval: Subscription
}

/**
 * Writes the first occurrence of a record at once, and only counts its repeats for one interval.
 * Then it writes the latest repeat, with the count in `repeated`.
 */
export class RepeatLimit {
  readonly #write: (record: LogRecord) => void
  readonly #everyMs: number
  readonly #scheduler: SchedulerLike
  readonly #repetitions = new Map<string, Repetitions>()

  constructor(write: (record: LogRecord) => void, everyMs: number, scheduler: SchedulerLike) {
    this.#write = write
    this.#everyMs = everyMs
    this.#scheduler = scheduler
  }

  add(record: LogRecord): void {
    const { level, text, fields } = record
    const { peer, reason, group, leader, voters, name, side, err } = fields
    const about = `${reason} ${group} ${leader} ${voters} ${name} ${side} ${throwSiteOf(err)}`
    // Use `peer` only if it is a number: an invalid envelope's pid can be any value, even one that
    // cannot be converted to text.
    const key = `${level} ${text} ${typeof peer === 'number' ? peer : typeof peer} ${about}`
    const repetitions = this.#repetitions.get(key)
    if (repetitions === undefined) {
      const interval = timer(this.#everyMs, this.#scheduler).subscribe(() => this.#endOf(key))
      this.#repetitions.set(key, { latest: record, count: 0, interval })
      this.#write(record)
    } else {
      repetitions.count++
      repetitions.latest = record
    }
  }

  /** Flushes the pending repeats, and stops all timers. */
  end(): void {
    for (const key of [...this.#repetitions.keys()]) this.#endOf(key)
  }

  #endOf(key: string): void {
    const { latest, count, interval } = this.#repetitions.get(key) as Repetitions
    interval.unsubscribe()
    this.#repetitions.delete(key)
    if (count > 0) this.#write({ ...latest, fields: { ...latest.fields, repeated: count } })
  }
}
