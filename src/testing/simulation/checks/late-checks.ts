/**
 * Adds warnings about `world.at` and `world.eventually` calls that are due only
 * after the run has ended.
 */
import type { RunStats } from '../run-stats/run-stats.ts'
import { isOwn, placeIn } from '../time/call-site.ts'

const IN_A_SIMULATION = 'Give it an earlier time, or let the run last longer'
const IN_A_SEARCH =
  'Give it an earlier time, or raise untilMs. If its time counts from healedMs, raise recoveryMs by as much'

/** The parts of the simulation that `LateChecks` uses. */
interface Host {
  readonly isOver: boolean
  readonly runStats: RunStats
}

/**
 * Tracks the `at` and `eventually` calls of one run by call site. A site is reported only if all
 * its calls were too late, in every seed, because the last call of a series is rarely meant to run.
 */
export class LateChecks {
  readonly #host: Host
  /** The earliest time passed to `at`, keyed by call site. */
  readonly #timesOfAt = new Map<string, number>()
  /** The name of the latest `eventually` check, keyed by call site. */
  readonly #namesOfEventually = new Map<string, string>()

  constructor(host: Host) {
    this.#host = host
  }

  addAt(site: string, atMs: number): void {
    this.#timesOfAt.set(site, Math.min(atMs, this.#timesOfAt.get(site) ?? Infinity))
  }

  /**
   * Records an `eventually` call. Ignores the library's own calls, as in `answersEveryCall`,
   * because a test cannot move them.
   */
  addEventually(site: string, name: string): void {
    if (isOwn(site)) return
    this.#namesOfEventually.set(site, name)
  }

  /**
   * Records that an `at` callback is starting, or that an `eventually` condition holds. Does
   * nothing once the run is over.
   */
  noteReached(site: string): void {
    if (!this.#host.isOver) this.#host.runStats.suspicions.clear(site)
  }

  /**
   * Raises a suspicion for each call site that was not reached in time. Call it once, after the
   * nodes have closed.
   */
  raiseWarnings(isSearch: boolean): void {
    const { suspicions } = this.#host.runStats
    const remedy = isSearch ? IN_A_SEARCH : IN_A_SIMULATION
    for (const [site, atMs] of this.#timesOfAt)
      suspicions.raise(site, () => ({
        name: 'world.at never ran',
        problem: `a function was due at ${atMs} ms, after the end of the run${placeIn(site)}`,
        remedy,
      }))
    for (const [site, name] of this.#namesOfEventually)
      suspicions.raise(site, () => ({
        name: 'world.eventually began too late',
        problem: `the run did not wait for "${name}"${placeIn(site)}`,
        remedy,
      }))
  }
}
