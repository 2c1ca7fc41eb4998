/**
 * Decides whether the keepers must repair their histories when one of them leaves.
 *
 * The last entries of that keeper may have reached only some nodes, so all the others would have to
 * fetch from each other. A closing node spares them that with a *farewell*, which names the keepers
 * that have all its entries. It withdraws its presence entry before that, so the repair waits
 * briefly for the farewell.
 */
import { type Subscription, noop } from 'rxjs'
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Feed } from '../feeds/feed.ts'
import type { Origin } from '../history/entry.ts'
import type { Keepers, Leave } from '../fetching/keepers.ts'
import type { UpkeepHost } from '../upkeep.ts'

/**
 * How long a repair waits for a farewell: twice as long as a closing node waits for its
 * confirmations. After that, another keeper is the faster source.
 */
const FAREWELL_MS = 1_000

/**
 * What a farewell says: the keeper's last version, and the other keepers that have all that it has
 * sent them.
 */
type Farewell = { readonly version: number; readonly served: ReadonlySet<Pid> }
type Host = Pick<UpkeepHost, 'context' | 'lifetime'> & {
  readonly feeds: readonly Feed[]
  refreshAll(): void
}

/** The leaving keepers of one topic. */
export class Farewells {
  /**
   * The awaited keepers whose late entries this node need not announce: the farewell will tell who
   * has them. An answer to a fetch empties the set, because the caller may then lack those entries.
   */
  readonly covered = new Set<Incarnation>()
  /**
   * The keepers that have left and may yet say farewell. When `wait` ends, this node decides on the
   * repair.
   */
  readonly #awaited = new Map<Incarnation, { readonly pid: Pid; readonly wait: Subscription }>()
  /**
   * The farewells that have come, by keeper. On a bus, one can arrive before its keeper's entry has
   * gone.
   */
  readonly #said = new Map<Incarnation, Farewell>()
  readonly #host: Host
  readonly #keepers: Keepers

  constructor(host: Host, keepers: Keepers) {
    this.#host = host
    this.#keepers = keepers
  }

  /** The keepers that have left, and whose last entries may still be on their way. */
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
    // The farewell of an unknown keeper causes a repair: this node may never have fetched its
    // entries, and no other node will announce them.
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
   * Makes the due feeds fetch from all keepers, and from this node's own history, which may have
   * got an entry through another feed.
   */
  #repair(isDue: (feed: Feed) => boolean): void {
    const pids = [this.#host.context.flow.mesh.pid, ...this.#keepers.present.keys()]
    for (const feed of this.#host.feeds.filter(isDue))
      for (const pid of pids) feed.targets.want(pid)
    this.#host.refreshAll()
  }
}
