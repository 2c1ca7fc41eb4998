/**
 * Checks whether prefetched entries (those fetched ahead of their live delivery) are still in
 * transit from their publisher.
 *
 * Existing listeners wait for the live copy, but the publisher may never send it: it may not have
 * known the pattern yet, or it may have left. No gap is reported in that case. So the publisher is
 * asked again what it has queued, and a fetch round emits the entries that will not arrive.
 */
import { type Subscription, first } from 'rxjs'
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Feed, FeedHost } from '../feeds/feed.ts'
import type { Entry, Origin } from '../history/entry.ts'
import type { RetainedContext } from '../retained-context.ts'
import type { ExchangeHost } from './exchange.ts'
import { mayBeSending } from './under-way.ts'

/** What `Rechecks` needs from its retained topic. */
export interface RechecksHost extends ExchangeHost, Pick<FeedHost, 'self' | 'keepers'> {
  readonly context: RetainedContext
  readonly lifetime: Subscription
  readonly feeds: readonly Feed[]
}

/**
 * Asks publishers whether they will still send entries that were fetched early. A publisher that is
 * listed as retaining the topic is asked in a normal fetch round. Any other may be closing or cut
 * off, and would block the feed's only fetch round. So it is probed separately, and the following
 * round reads only the local history.
 */
export class Rechecks {
  readonly #host: RechecksHost
  readonly #probing = new Set<Pid>()
  /**
   * Maps each separately probed publisher to the timestamp from which it may still send entries.
   * The map is cleared once no fetched entry is expected to arrive live.
   */
  readonly #sendsFrom = new Map<Incarnation, number>()

  constructor(host: RechecksHost) {
    this.#host = host
  }

  /**
   * Returns the timestamp from which a publisher may still send entries, if it is connected but not
   * listed as retaining the topic. That happens while it starts or closes. Returns undefined for
   * any other publisher.
   */
  hiddenSince(origin: Origin): number | undefined {
    const { keepers, context } = this.#host
    const isKeeper = keepers.get(origin.pid) === origin.incarnation
    if (isKeeper || !mayBeSending(context.flow, origin)) return undefined
    return this.#sendsFrom.get(origin.incarnation) ?? 0
  }

  /**
   * Checks on every publisher whose entries were fetched early, but may never arrive live.
   * @returns whether any fetched entry is still expected to arrive live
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
   * Asks a publisher what it still has queued, by reading only the first value of a fetch. If the
   * request fails, this node stops waiting for that publisher's entries.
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
