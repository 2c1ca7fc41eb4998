/**
 * Logs failed events without causing a loop. An application's logger may emit its entries as
 * events, so the line about one failure can cause the next.
 */
import { Subscription } from 'rxjs'
import { defaultScheduler } from '../../common/runtime/system.ts'

/** A repeated failure is logged again when its count has grown by this factor. */
const GROWTH = 10
/** The most reasons that are counted apart, because a reason may contain a dynamic pattern. */
const REASONS_MAX = 32
const OTHER_REASONS = 'there are too many different reasons to list'
/** A success this soon after a line may be that line's own event, so it proves no recovery. */
const ECHO_MS = 1_000
/** This many failures may be a line's own events, so they alone cause no line at a recovery. */
const ECHOES_MAX = 2

/** Logs the first failure for each reason, and repeats ever more rarely until an event succeeds. */
export class FailureLog {
  readonly #write: (count: number, reason: string) => void
  readonly #later: (report: () => void) => Subscription | void
  readonly #counts = new Map<string, { failed: number; logged: number }>()
  #report = Subscription.EMPTY
  #loggedMs = 0
  #isFailing = false

  /** @param later schedules a line, which then counts all failures so far */
  constructor(
    write: (count: number, reason: string) => void,
    later = (report: () => void): Subscription | void => report(),
  ) {
    this.#write = write
    this.#later = later
  }

  add(reason: string): void {
    const key = this.#counts.has(reason) || this.#counts.size < REASONS_MAX ? reason : OTHER_REASONS
    const count = this.#counts.get(key) ?? { failed: 0, logged: 0 }
    this.#counts.set(key, count)
    this.#isFailing = true
    if (++count.failed < count.logged * GROWTH || !this.#report.closed) return
    this.#report = this.#later(() => this.flush()) ?? Subscription.EMPTY
  }

  /**
   * Lets the next failure be logged at once. It also logs the failures that no line has counted,
   * unless they are so few that they may be a line's own events: those wait for the next line.
   */
  succeeded(): void {
    if (!this.#isFailing || defaultScheduler.now() - this.#loggedMs < ECHO_MS) return
    this.#isFailing = false
    const counts = [...this.#counts.values()]
    if (counts.some(({ failed, logged }) => failed - logged > ECHOES_MAX)) this.flush()
    for (const [reason, { failed, logged }] of this.#counts) {
      if (failed === logged) this.#counts.delete(reason)
      else this.#counts.set(reason, { failed: failed - logged, logged: 0 })
    }
  }

  /** Logs the failures that no line has counted yet. */
  flush(): void {
    this.#report.unsubscribe()
    for (const [reason, count] of [...this.#counts]) {
      const unlogged = count.failed - count.logged
      if (unlogged === 0) continue
      count.logged = count.failed
      this.#loggedMs = defaultScheduler.now()
      this.#write(unlogged, reason)
    }
  }
}
