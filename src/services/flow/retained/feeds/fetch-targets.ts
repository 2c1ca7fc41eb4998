/**
 * The nodes from which one feed has to fetch.
 *
 *     idle ── `want` ──▶ wanted ── `begin` ──▶ asked ── `end` ──▶ idle, or silent without an answer
 *
 * A node can be wanted again while it is asked, because its answer may be older than the new
 * reason.
 */
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Missed } from '../../topics/topic-carrier.ts'
import type { Origin } from '../history/entry.ts'
import type { Progress } from './progress.ts'

/** Whether a feed is in a fetch round, waits for its next one, or neither. */
export type FetchRoundState = 'none' | 'due' | 'running'

/** What the fetch targets need of their topic. */
export interface TargetsHost {
  readonly self: Origin
  /** The other processes that retain the topic. */
  readonly keepers: ReadonlyMap<Pid, Incarnation>
}

/** Says whom the next fetch round of a feed asks, and whose answer the feed still awaits. */
export class FetchTargets {
  /**
   * The nodes that the next fetch round asks. While there are any, a fetch round is due or running.
   */
  readonly wanted = new Set<Pid>()
  /**
   * The keepers of which `whenShared` has added an entry to the history, without giving it to this
   * feed. If one of them leaves, the feed needs a fetch round even after a farewell, or it might
   * never emit that entry.
   */
  readonly repairsOnLeave = new Set<Pid>()
  /**
   * The nodes that were last wanted only to check on prefetched entries. Maps do not wait for them.
   */
  readonly #rechecked = new Set<Pid>()
  /**
   * The nodes that the running fetch round asks. The set is defined exactly while the feed is in a
   * fetch round.
   */
  #asked: ReadonlySet<Pid> | undefined
  readonly #host: TargetsHost
  readonly #progress: Pick<Progress, 'silent'>
  readonly #scheduleFetchRound: () => void

  constructor(
    host: TargetsHost,
    progress: Pick<Progress, 'silent'>,
    scheduleFetchRound: () => void,
  ) {
    this.#host = host
    this.#progress = progress
    this.#scheduleFetchRound = scheduleFetchRound
  }

  get isInFetchRound(): boolean {
    return this.#asked !== undefined
  }

  /** The keepers whose answer is outstanding. */
  get unanswered(): Pid[] {
    return [...this.#host.keepers.keys()].filter((pid) => this.awaits(pid))
  }

  /**
   * Returns whether the feed still awaits a node's answer: it is to be asked, is being asked, or
   * has failed to answer. A fetch that only rechecks prefetched entries does not count, so that
   * maps stay complete.
   */
  awaits(pid: Pid): boolean {
    const isAsked = this.wanted.has(pid) || this.#asked?.has(pid) === true
    return (isAsked && !this.#rechecked.has(pid)) || this.#progress.silent.has(pid)
  }

  /** Takes over the outstanding fetches of the feed that this one is copied from. */
  copyFrom(wider: FetchTargets): void {
    for (const pid of [...wider.wanted, ...(wider.#asked ?? []), ...wider.unanswered])
      this.wanted.add(pid)
  }

  /**
   * Makes the next fetch round ask a node. With this node's own pid, the fetch round only reads the
   * local history.
   */
  want(pid: Pid): void {
    this.#rechecked.delete(pid)
    this.wanted.add(pid)
    this.#scheduleFetchRound()
  }

  /**
   * Schedules a fetch round for a reported gap. A lost publisher is asked only if it is still a
   * keeper.
   */
  interrupted({ pid, reason }: Missed): void {
    if (this.#host.keepers.has(pid) || reason === 'dropped') this.wanted.add(pid)
    this.#rechecked.delete(pid)
    this.#scheduleFetchRound()
  }

  /** Makes the next fetch round ask a node whether prefetched entries will still come live. */
  recheck(pid: Pid): void {
    if (this.awaits(pid)) return
    this.want(pid)
    this.#rechecked.add(pid)
  }

  /**
   * Returns the other nodes that a fetch round would ask now, ascending. A first fetch round asks
   * all keepers.
   */
  toAsk(isFirstFetchRound: boolean): Pid[] {
    const { keepers, self } = this.#host
    const pids = isFirstFetchRound ? new Set([...keepers.keys(), ...this.wanted]) : this.wanted
    return [...pids].filter((pid) => pid !== self.pid).sort((one, other) => one - other)
  }

  begin(asked: ReadonlySet<Pid>): void {
    this.#asked = asked
    this.wanted.clear()
  }

  end(): void {
    this.#asked = undefined
  }

  /** For tests: names each invariant of the fields that does not hold. */
  *violations(fetchRound: FetchRoundState): Iterable<string> {
    if ((fetchRound === 'running') !== this.isInFetchRound) yield 'it asks outside a round'
  }
}
