/** The hints about calls of `world.at` and `world.eventually` that come too late for their run. */
import type { RunStats } from '../run-stats/run-stats.ts'
import { isOwn, placeIn } from '../time/call-site.ts'

const IN_A_SIMULATION = 'Give it an earlier time, or let the run last longer'
const IN_A_SEARCH =
  'Give it an earlier time, or raise untilMs. If its time counts from healedMs, raise recoveryMs by as much'

/** The part of a world that the hints need. */
interface Host {
  readonly isOver: boolean
  readonly runStats: RunStats
}

/**
 * Follows the calls of one run by their call site. A site gets a hint only if none of its calls, in
 * any seed, came in time, because the last of a series is rarely meant to run.
 */
export class LateChecks {
  readonly #host: Host
  /** For each site that has called `at`, the earliest time that it has given. */
  readonly #timesOfAt = new Map<string, number>()
  /** For each site that has called `eventually`, the name of its last check. */
  readonly #namesOfEventually = new Map<string, string>()

  constructor(host: Host) {
    this.#host = host
  }

  addAt(site: string, atMs: number): void {
    this.#timesOfAt.set(site, Math.min(atMs, this.#timesOfAt.get(site) ?? Infinity))
  }

  /** Leaves out the library's own calls, as in `answersEveryCall`, which a test cannot move. */
  addEventually(site: string, name: string): void {
    if (isOwn(site)) return
    this.#namesOfEventually.set(site, name)
  }

  /** Notes that a function of `at` begins, or that an `eventually` holds. */
  noteReached(site: string): void {
    if (!this.#host.isOver) this.#host.runStats.suspicions.clear(site)
  }

  /** Suspects each site that was not reached in time. Call it once, after the nodes have closed. */
  raiseHints(isSearch: boolean): void {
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
