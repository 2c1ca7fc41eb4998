/**
 * Tracks how far one feed (the ordered entries of one pattern) has fetched each publisher's
 * entries.
 *
 * A fetch returns a snapshot, and live entries keep arriving while it travels. Each entry must
 * reach the listeners either from the fetch or live. The dividing line is the publisher's clock at
 * its snapshot. If entries are still waiting in a queue, the line is lowered to a *limit* just
 * below the first of them.
 */
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Entry, Origin } from '../history/entry.ts'

/** The result of one round of fetches from peers. */
export interface FetchRound {
  /** The fetched entries merged with this node's own history, in timestamp order. */
  readonly entries: readonly Entry[]
  /** Maps each process that answered to its logical clock at the time of its snapshot. */
  readonly clocks: ReadonlyMap<Incarnation, number>
  /** The nodes that were queried. Any that did not answer are also in `failed`. */
  readonly asked: ReadonlySet<Pid>
  readonly failed: ReadonlySet<Pid>
  /**
   * Returns the timestamp from which a publisher's entries may still be in transit, or Infinity if
   * none are.
   */
  liveFrom?(origin: Origin): number
}

/**
 * Returns whether a publisher was queried in a fetch round, but did not answer or was replaced by
 * another process.
 */
export function isOutOfReach({ asked, clocks }: FetchRound, { pid, incarnation }: Origin): boolean {
  return asked.has(pid) && !clocks.has(incarnation)
}

/**
 * Divides each publisher's entries into those to take from a fetch, and those to await live from
 * the publisher.
 */
export class Progress {
  /** The nodes that did not answer when they were last asked. */
  silent = new Set<Pid>()
  /**
   * Maps each publisher to the timestamp up to which its entries have been fetched. Later entries
   * are expected to arrive live.
   */
  fetched = new Map<Incarnation, number>()
  /**
   * Maps each publisher to its clock at the feed's first fetch. Older entries predate the feed, so
   * a missing one is not reported as a gap.
   */
  began: FetchRound['clocks'] | undefined
  readonly #self: Origin
  /** This node's clock when the feed opened. */
  readonly #ownClock: number
  readonly #keepers: ReadonlyMap<Pid, Incarnation>

  constructor(self: Origin, keepers: ReadonlyMap<Pid, Incarnation>, clock: number) {
    this.#self = self
    this.#ownClock = clock
    this.#keepers = keepers
    this.fetched.set(self.incarnation, clock)
  }

  /** The processes that are known to be running: this node, and the peers that retain the topic. */
  get running(): Set<Incarnation> {
    return new Set([this.#self.incarnation, ...this.#keepers.values()])
  }

  copyFrom({ silent, fetched, began }: Progress): void {
    this.silent = new Set(silent)
    this.fetched = new Map(fetched)
    this.began = began
  }

  /**
   * Returns the highest timestamp that may be emitted from this fetch, for each publisher that
   * still has live entries in transit.
   */
  limitsOf(
    fetchRound: FetchRound,
    buffered: readonly Entry[],
    prefetched: Iterable<Entry>,
  ): Map<Incarnation, number> {
    const origins = new Map([...this.#keepers].map(([pid, incarnation]) => [incarnation, pid]))
    for (const { pid, incarnation } of [...fetchRound.entries, ...prefetched])
      origins.set(incarnation, pid)
    origins.delete(this.#self.incarnation)
    const arrived = new Map(buffered.map(({ incarnation, stamp }) => [incarnation, stamp]))
    const limits = new Map<Incarnation, number>()
    for (const [incarnation, pid] of origins) {
      const from = fetchRound.liveFrom?.({ pid, incarnation }) ?? Infinity
      const reached = Math.max(arrived.get(incarnation) ?? 0, this.fetched.get(incarnation) ?? 0)
      if (from < Infinity) limits.set(incarnation, Math.max(from - 1, reached))
    }
    return limits
  }

  /**
   * Lowers each publisher's `fetched` timestamp to its limit, the last timestamp before its entries
   * in transit. Later fetches then also leave those entries to arrive live.
   */
  limitTo(limits: ReadonlyMap<Incarnation, number>): void {
    for (const [incarnation, clock] of this.fetched)
      this.fetched.set(incarnation, Math.min(clock, limits.get(incarnation) ?? clock))
  }

  /**
   * Records which nodes answered in a fetch round, and their clocks.
   * @param buffered the live entries that were buffered until this round ended
   */
  advance(fetchRound: FetchRound, buffered: readonly Entry[]): void {
    const { fetched, silent, running } = this
    const isFirst = this.began === undefined
    this.began ??= new Map([
      // If a publisher closed without answering, use its first live entry as the starting point.
      ...buffered.toReversed().map(({ incarnation, stamp }) => [incarnation, stamp] as const),
      ...fetchRound.clocks,
      [this.#self.incarnation, this.#ownClock],
    ])
    for (const known of fetched.keys()) if (!running.has(known)) fetched.delete(known)
    for (const [incarnation, clock] of fetchRound.clocks) fetched.set(incarnation, clock)
    for (const entry of buffered) {
      const hasLeft = isFirst && !fetchRound.asked.has(entry.pid) && !running.has(entry.incarnation)
      if (hasLeft || isOutOfReach(fetchRound, entry)) fetched.set(entry.incarnation, entry.stamp)
    }
    for (const pid of silent) {
      const incarnation = this.#keepers.get(pid)
      if (incarnation === undefined || fetchRound.clocks.has(incarnation)) silent.delete(pid)
    }
    for (const pid of fetchRound.failed) silent.add(pid)
  }

  /**
   * Returns whether to wait for the live copy of a fetched entry, because the entry is newer than
   * its publisher's own snapshot. A third node may have supplied it, and emitting it now would
   * overtake earlier entries in transit.
   */
  comesLive({ pid, incarnation, stamp }: Entry): boolean {
    const isSending =
      incarnation === this.#self.incarnation ||
      (this.#keepers.get(pid) === incarnation && !this.silent.has(pid))
    return isSending && stamp > (this.fetched.get(incarnation) ?? 0)
  }
}
