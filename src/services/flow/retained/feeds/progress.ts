/**
 * How far the fetches of one feed have come with each publisher.
 *
 * An answer is a snapshot, and entries keep coming live while it travels. Each entry must reach the
 * listeners by one of the two ways. The dividing line is the publisher's clock at its snapshot,
 * lowered to a *limit* below the first entry that still waits in a queue.
 */
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Entry, Origin } from '../history/entry.ts'

/** What one fetch round has brought. */
export interface FetchRound {
  /** The fetched entries, merged with those of this node's history, in their order. */
  readonly entries: readonly Entry[]
  /** By process that has answered, its logical clock at the time of its snapshot. */
  readonly clocks: ReadonlyMap<Incarnation, number>
  /**
   * The nodes that the fetch round has asked. Those that have not answered are also in `failed`.
   */
  readonly asked: ReadonlySet<Pid>
  readonly failed: ReadonlySet<Pid>
  /** Returns the stamp from which a publisher's entries may still be on their way, or Infinity. */
  liveFrom?(origin: Origin): number
}

/** Returns whether a fetch round has found a publisher silent, or replaced by another process. */
export function isOutOfReach({ asked, clocks }: FetchRound, { pid, incarnation }: Origin): boolean {
  return asked.has(pid) && !clocks.has(incarnation)
}

/** Divides each publisher's entries into those that a fetch brings, and those that come live. */
export class Progress {
  /** The nodes that did not answer when they were last asked. */
  silent = new Set<Pid>()
  /**
   * By publisher, the stamp up to which the feed has fetched its entries. Later ones are to come
   * live.
   */
  fetched = new Map<Incarnation, number>()
  /**
   * By publisher, its clock in the first fetch round. Older entries precede the feed, so lacking
   * one is no gap.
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

  /** The publishers that are known to run: this node, and the keepers. */
  get running(): Set<Incarnation> {
    return new Set([this.#self.incarnation, ...this.#keepers.values()])
  }

  copyFrom({ silent, fetched, began }: Progress): void {
    this.silent = new Set(silent)
    this.fetched = new Map(fetched)
    this.began = began
  }

  /**
   * Returns the highest stamp that a fetch round may pass, for each publisher that still has
   * entries under way.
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
   * Counts each publisher's entries as fetched only up to its limit, the last stamp before those
   * that are under way. So later fetch rounds also leave the rest to come live.
   */
  limitTo(limits: ReadonlyMap<Incarnation, number>): void {
    for (const [incarnation, clock] of this.fetched)
      this.fetched.set(incarnation, Math.min(clock, limits.get(incarnation) ?? clock))
  }

  /**
   * Records who has answered in a fetch round, and with which clock.
   *
   * @param buffered the live entries that have waited for the fetch round
   */
  advance(fetchRound: FetchRound, buffered: readonly Entry[]): void {
    const { fetched, silent, running } = this
    const isFirst = this.began === undefined
    this.began ??= new Map([
      // For a publisher that has closed without an answer, the feed begins with its first live
      // entry.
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
   * Returns whether a fetched entry is left to come live, because it is later than its publisher's
   * own answer. A third node may have supplied it, and passing it would overtake earlier ones that
   * are on their way.
   */
  comesLive({ pid, incarnation, stamp }: Entry): boolean {
    const isSending =
      incarnation === this.#self.incarnation ||
      (this.#keepers.get(pid) === incarnation && !this.silent.has(pid))
    return isSending && stamp > (this.fetched.get(incarnation) ?? 0)
  }
}
