/** Finds out whether the entries that were fetched ahead are still on their way. */
import { type Subscription, first } from 'rxjs'
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Feed, FeedHost } from '../feeds/feed.ts'
import type { Entry, Origin } from '../history/entry.ts'
import type { Shared } from '../shared.ts'
import type { ExchangeHost } from './exchange.ts'
import { mayBeSending } from './under-way.ts'

/** What the rechecks need of their topic. */
export interface RechecksHost extends ExchangeHost, Pick<FeedHost, 'self' | 'keepers'> {
  readonly shared: Shared
  readonly life: Subscription
  readonly feeds: readonly Feed[]
}

/**
 * A round passes the entries that will not come live. But a feed has one round at a time, and a
 * publisher that is no keeper may be closing or cut off. So such a publisher is *probed* outside
 * the rounds, and the round then asks no other node.
 */
export class Rechecks {
  readonly #host: RechecksHost
  readonly #probing = new Set<Pid>()
  /** By probed publisher, the stamp from which it may still send. Empty without entries ahead. */
  readonly #sendsFrom = new Map<Incarnation, number>()

  constructor(host: RechecksHost) {
    this.#host = host
  }

  /** A publisher sends before it is known as a keeper, and while it closes. Returns from which stamp on. */
  hiddenSince(origin: Origin): number | undefined {
    const { keepers, shared } = this.#host
    const isKeeper = keepers.get(origin.pid) === origin.incarnation
    if (isKeeper || !mayBeSending(shared.flow, origin)) return undefined
    return this.#sendsFrom.get(origin.incarnation) ?? 0
  }

  /** @returns whether any entries are ahead */
  run(): boolean {
    const { feeds, keepers, self, shared } = this.#host
    for (const feed of feeds) {
      for (const entry of feed.possiblyLostEntries()) {
        if (!mayBeSending(shared.flow, entry)) feed.targets.recheck(self.pid)
        else if (keepers.has(entry.pid)) feed.targets.recheck(entry.pid)
        else this.#probe(entry)
      }
    }
    const hasPrefetched = feeds.some((feed) => feed.hasPrefetched)
    if (!hasPrefetched) this.#sendsFrom.clear()
    return hasPrefetched
  }

  /** Asks for a head alone. A publisher that cannot answer is no longer waited for, as in a round. */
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
    host.life.add(probe)
  }
}
