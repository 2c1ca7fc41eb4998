/**
 * Decides whether the keepers (the nodes that retain a topic) must resync when one of them leaves.
 *
 * The leaving keeper's last entries may have reached only some nodes, so all the others would have
 * to fetch from each other. A closing node avoids that with a `farewell` message, which lists the
 * keepers that have all its entries. The node withdraws its presence entry first, so the resync
 * waits briefly for the `farewell`.
 */
import { type Subscription, noop } from 'rxjs'
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Feed } from '../feeds/feed.ts'
import type { Origin } from '../history/entry.ts'
import type { Keepers, Leave } from '../fetching/keepers.ts'
import type { UpkeepHost } from '../upkeep.ts'

/**
 * How long to wait for a leaving node's `farewell` message before resyncing from the remaining
 * nodes, which are the faster source by then. It is twice as long as a closing node waits for
 * confirmations.
 */
const FAREWELL_MS = 1_000

/**
 * The content of a `farewell` message: the leaving node's last version, and the peers that have
 * confirmed everything it sent them.
 */
type Farewell = { readonly version: number; readonly served: ReadonlySet<Pid> }
type Host = Pick<UpkeepHost, 'context' | 'lifetime'> & {
  readonly feeds: readonly Feed[]
  refreshAll(): void
}

/** Tracks the nodes that stop retaining one topic, and starts a resync where it is needed. */
export class Farewells {
  /**
   * The leaving nodes whose late entries this node need not announce, because their `farewell`
   * message will list who has them. Answering a fetch clears the set, because the fetching peer may
   * then lack those entries.
   */
  readonly covered = new Set<Incarnation>()
  /**
   * The nodes that have left and may still send a `farewell` message. When `wait` ends, this node
   * decides whether to resync.
   */
  readonly #awaited = new Map<Incarnation, { readonly pid: Pid; readonly wait: Subscription }>()
  /**
   * The received `farewell` messages, keyed by sender. One can arrive before subscribers have seen
   * its sender's presence entry leave.
   */
  readonly #said = new Map<Incarnation, Farewell>()
  readonly #host: Host
  readonly #keepers: Keepers

  constructor(host: Host, keepers: Keepers) {
    this.#host = host
    this.#keepers = keepers
  }

  /**
   * The nodes that have stopped retaining the topic, and whose last entries may still be in
   * transit.
   */
  get awaited(): Pid[] {
    return [...this.#awaited.values()].map(({ pid }) => pid)
  }

  stopAwaiting(incarnation: Incarnation): void {
    this.#awaited.get(incarnation)?.wait.unsubscribe()
  }

  left(leave: Leave): void {
    const { context, lifetime, feeds } = this.#host
    const { pid, incarnation, isWithdrawn } = leave
    const current = new Set(feeds.filter((feed) => feed.hasAllOf(pid)))
    for (const feed of feeds) feed.targets.repairsOnLeave.delete(pid)
    const isBehind = (feed: Feed): boolean => !current.has(feed) || !feed.hasAllOf(pid)
    const wait = context.after(lifetime, FAREWELL_MS, noop)
    this.#awaited.set(incarnation, { pid, wait })
    this.covered.add(incarnation)
    wait.add(() => lifetime.closed || this.#decide(leave, isBehind))
    const mayCome = isWithdrawn && context.handover.partnerOf(leave) !== undefined
    if (mayCome && !this.#said.has(incarnation)) this.#repair(isBehind)
    else wait.unsubscribe()
  }

  received({ pid, incarnation }: Origin, farewell: Farewell): void {
    const isKnown = this.#awaited.has(incarnation) || this.#keepers.present.get(pid) === incarnation
    // Resync if the `farewell` comes from an unknown node: this node may never have fetched that
    // node's entries, and no other node will announce them.
    if (!isKnown) return this.#repair(() => true)
    this.#said.set(incarnation, farewell)
    this.stopAwaiting(incarnation)
  }

  #decide({ incarnation, version }: Leave, isBehind: (feed: Feed) => boolean): void {
    const said = this.#said.get(incarnation)
    for (const all of [this.#said, this.#awaited, this.covered]) all.delete(incarnation)
    const pids = [this.#host.context.flow.mesh.pid, ...this.#keepers.present.keys()]
    const isComplete = said?.version === version && pids.every((pid) => said.served.has(pid))
    if (!isComplete) this.#keepers.announce()
    this.#repair((feed) => !isComplete || isBehind(feed))
  }

  /**
   * Resyncs the feeds that `isDue` selects from all nodes that retain the topic. This includes the
   * local history, which may have received an entry through another feed.
   */
  #repair(isDue: (feed: Feed) => boolean): void {
    const pids = [this.#host.context.flow.mesh.pid, ...this.#keepers.present.keys()]
    for (const feed of this.#host.feeds.filter(isDue))
      for (const pid of pids) feed.targets.want(pid)
    this.#host.refreshAll()
  }
}
