/**
 * Finds out whether prefetched entries are still on their way live.
 *
 * Running listeners wait for such an entry, but its publisher may never send it: it may not have
 * known the pattern yet, or may have left. No gap is reported then. So the publisher is asked again
 * what it has queued, and a fetch round passes the entries that will not come.
 */
import { type Subscription, first } from 'rxjs'
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Feed, FeedHost } from '../feeds/feed.ts'
import type { Entry, Origin } from '../history/entry.ts'
import type { RetainedContext } from '../retained-context.ts'
import type { ExchangeHost } from './exchange.ts'
import { mayBeSending } from './under-way.ts'

/** What the rechecks need of their topic. */
export interface RechecksHost extends ExchangeHost, Pick<FeedHost, 'self' | 'keepers'> {
  readonly context: RetainedContext
  readonly lifetime: Subscription
  readonly feeds: readonly Feed[]
}

/**
 * A keeper is rechecked in a fetch round. A publisher that is no keeper may be closing or cut off,
 * and would hold up the feed's only fetch round. So it is *probed* outside the fetch rounds, and
 * the fetch round that follows asks no other node.
 */
export class Rechecks {
  readonly #host: RechecksHost
  readonly #probing = new Set<Pid>()
  /**
   * For each publisher that was asked outside a fetch round, the stamp from which it may still
   * send. The map is empty while nothing is prefetched.
   */
  readonly #sendsFrom = new Map<Incarnation, number>()

  constructor(host: RechecksHost) {
    this.#host = host
  }

  /**
   * Returns the stamp from which a connected publisher that is not listed as a keeper may still
   * send, as one does at its start and while it closes. Returns undefined for any other.
   */
  hiddenSince(origin: Origin): number | undefined {
    const { keepers, context } = this.#host
    const isKeeper = keepers.get(origin.pid) === origin.incarnation
    if (isKeeper || !mayBeSending(context.flow, origin)) return undefined
    return this.#sendsFrom.get(origin.incarnation) ?? 0
  }

  /**
   * Rechecks the publishers of all entries that may be lost. @returns whether any entry is still
   * prefetched
   */
  run(): boolean {
    const { feeds, keepers, self, context } = this.#host
    for (const feed of feeds) {
      for (const entry of feed.possiblyLostEntries()) {
        if (!mayBeSending(context.flow, entry)) feed.targets.recheck(self.pid)
        else if (keepers.has(entry.pid)) feed.targets.recheck(entry.pid)
        else this.#probe(entry)
      }
    }
    const hasPrefetched = feeds.some((feed) => feed.hasPrefetched)
    if (!hasPrefetched) this.#sendsFrom.clear()
    return hasPrefetched
  }

  /**
   * Asks a publisher only for the head of an answer, which says what it has queued. If it fails to
   * answer, its entries are no longer waited for.
   */
  #probe({ pid, incarnation, subject }: Entry): void {
    const host = this.#host
    if (this.#probing.has(pid)) return
    this.#probing.add(pid)
    const end = (stamp: number): void => {
      this.#probing.delete(pid)
      for (const feed of host.feeds.filter(({ hasPrefetched }) => hasPrefetched)) {
        this.#sendsFrom.set(incarnation, stamp)
        feed.targets.recheck(host.self.pid)
      }
    }
    const head = host.fetch(pid, [host.name, subject, [], undefined, undefined, true]).pipe(first())
    const probe = head.subscribe({
      next: ({ 2: clock, 6: queuedSince }) => end(queuedSince ?? clock + 1),
      error: () => end(Infinity),
    })
    host.lifetime.add(probe)
  }
}
