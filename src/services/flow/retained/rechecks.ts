/** Finds out whether the entries that were fetched ahead are still on their way. */
import { type Subscription, catchError, first, map, of } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Entry } from './entry.ts'
import type { ExchangeHost } from './exchange.ts'
import type { Feed, FeedHost } from './feed.ts'
import type { Shared } from './shared.ts'
import { mayBeSending } from './under-way.ts'

/** What the rechecks need of their topic. */
export interface RechecksHost extends ExchangeHost, Pick<FeedHost, 'self' | 'keepers'> {
  readonly shared: Shared
  readonly life: Subscription
  readonly feeds: readonly Feed[]
}

/**
 * A round passes the entries that will not come live. But a feed has one round at a time, and a
 * publisher that is no keeper may be closing or cut off. So such a publisher is first *probed*
 * outside the rounds, until it has nothing queued.
 */
export class Rechecks {
  readonly #host: RechecksHost
  readonly #probing = new Set<Pid>()

  constructor(host: RechecksHost) {
    this.#host = host
  }

  /** @param probed a publisher whose probe has ended without finding a queue */
  run(probed?: Pid): void {
    const { feeds, keepers, self, shared } = this.#host
    for (const feed of feeds) {
      for (const entry of feed.doubtfulEntries()) {
        if (!mayBeSending(shared.flow, entry)) feed.recheck(self.pid)
        else if (keepers.has(entry.pid) || entry.pid === probed) feed.recheck(entry.pid)
        else if (probed === undefined) this.#probe(entry)
      }
    }
  }

  #probe({ pid, subject }: Entry): void {
    const host = this.#host
    if (this.#probing.has(pid)) return
    this.#probing.add(pid)
    const hasQueue = host.fetch(pid, [host.name, subject, [], undefined, undefined, true]).pipe(
      first(),
      map(({ 6: queuedSince }) => queuedSince !== undefined),
      // The round meets a lasting error too, and warns of it.
      catchError(() => of(false)),
    )
    const onEnded = (isQueued: boolean): void => {
      this.#probing.delete(pid)
      if (!isQueued) this.run(pid)
    }
    host.life.add(hasQueue.subscribe(onEnded))
  }
}
