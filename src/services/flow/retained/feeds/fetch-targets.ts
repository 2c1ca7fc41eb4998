/**
 * Tracks the nodes from which one feed (the ordered entries of one pattern) has to fetch. Each node
 * goes through these states:
 *
 *     idle ── `want` ──▶ wanted ── `begin` ──▶ asked ── `end` ──▶ idle, or silent without an answer
 *
 * A node can become wanted again while it is being asked, because its answer may predate the new
 * reason to fetch.
 */
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Missed } from '../../topics/topic-carrier.ts'
import type { Origin } from '../history/entry.ts'
import type { Progress } from './progress.ts'

/** Whether a feed's fetch round is running, is waiting to start, or neither. */
export type FetchRoundState = 'none' | 'due' | 'running'

/** What `FetchTargets` needs from its retained topic. */
export interface TargetsHost {
  readonly self: Origin
  /** The other processes that retain the topic. */
  readonly keepers: ReadonlyMap<Pid, Incarnation>
}

/** Tracks which nodes a feed's next fetch round will query, and which answers are outstanding. */
export class FetchTargets {
  /**
   * The nodes to query in the next fetch round. While this set is non-empty, a round is due or
   * running.
   */
  readonly wanted = new Set<Pid>()
  /**
   * The publishers of entries that `whenShared` added to the history without emitting them on this
   * feed. If such a node leaves, even cleanly, the feed must run a fetch round, or it might never
   * emit those entries.
   */
  readonly repairsOnLeave = new Set<Pid>()
  /**
   * The nodes that are being queried only to check whether already fetched entries will still
   * arrive live. Retained maps do not wait for these answers.
   */
  readonly #rechecked = new Set<Pid>()
  /** The nodes that the running fetch round queries. Undefined if no round is running. */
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

  /** The nodes that retain the topic, and have yet to answer this feed. */
  get unanswered(): Pid[] {
    return [...this.#host.keepers.keys()].filter((pid) => this.awaits(pid))
  }

  /**
   * Returns whether the feed still needs a node's answer: a fetch from it is planned, is running,
   * or has failed. A fetch started by `recheck` is ignored, so that retained maps stay `complete`.
   */
  awaits(pid: Pid): boolean {
    const isAsked = this.wanted.has(pid) || this.#asked?.has(pid) === true
    return (isAsked && !this.#rechecked.has(pid)) || this.#progress.silent.has(pid)
  }

  /** Inherits the outstanding fetches of the feed from which this feed is copied. */
  copyFrom(wider: FetchTargets): void {
    for (const pid of [...wider.wanted, ...(wider.#asked ?? []), ...wider.unanswered])
      this.wanted.add(pid)
  }

  /**
   * Schedules a fetch from a node. With this node's own pid, the fetch only reads the local
   * history.
   */
  want(pid: Pid): void {
    this.#rechecked.delete(pid)
    this.wanted.add(pid)
    this.#scheduleFetchRound()
  }

  /**
   * Schedules a fetch to fill a reported gap. A lost publisher is queried only if it is still known
   * to retain the topic.
   */
  interrupted({ pid, reason }: Missed): void {
    if (this.#host.keepers.has(pid) || reason === 'dropped') this.wanted.add(pid)
    this.#rechecked.delete(pid)
    this.#scheduleFetchRound()
  }

  /**
   * Schedules a fetch from a node, to check whether the entries that were fetched early will still
   * arrive live.
   */
  recheck(pid: Pid): void {
    if (this.awaits(pid)) return
    this.want(pid)
    this.#rechecked.add(pid)
  }

  /**
   * Returns the peers that a fetch round would query now, in ascending order. The first round
   * queries every node that retains the topic.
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

  /** For tests: yields a description of each violated invariant. */
  *violations(fetchRound: FetchRoundState): Iterable<string> {
    if ((fetchRound === 'running') !== this.isInFetchRound) yield 'it asks outside a round'
  }
}
