/** How far the fetches of one feed have come with each publisher. */
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Entry, Origin } from '../history/entry.ts'

/** What one round of fetches has brought. */
export interface Round {
  /** The fetched entries and those of this node, in their order. */
  readonly entries: readonly Entry[]
  /** The clock of each process that has answered, at its snapshot. */
  readonly clocks: ReadonlyMap<Incarnation, number>
  /** The nodes that were asked, and those among them that have not answered. */
  readonly asked: ReadonlySet<Pid>
  readonly failed: ReadonlySet<Pid>
  /** Returns the stamp from which a publisher's entries may still be on their way, or Infinity. */
  liveFrom?(origin: Origin): number
}

/** Returns whether a round has found a publisher silent, or replaced by another process. */
export function isOutOfReach({ asked, clocks }: Round, { pid, incarnation }: Origin): boolean {
  return asked.has(pid) && !clocks.has(incarnation)
}

/** Divides each publisher's entries into those that a fetch brings, and those that come live. */
export class Progress {
  /** The nodes that did not answer when they were last asked. */
  silent = new Set<Pid>()
  /** By publisher, the stamp up to which a fetch has nothing to add. */
  fetched = new Map<Incarnation, number>()
  /** The clocks of the first round. An entry that is older was not missed. */
  began: Round['clocks'] | undefined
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

  /** Returns for each publisher with entries on their way the stamp up to which a round may pass. */
  limitsOf(
    round: Round,
    held: readonly Entry[],
    prefetched: Iterable<Entry>,
  ): Map<Incarnation, number> {
    const origins = new Map([...this.#keepers].map(([pid, incarnation]) => [incarnation, pid]))
    for (const { pid, incarnation } of [...round.entries, ...prefetched])
      origins.set(incarnation, pid)
    origins.delete(this.#self.incarnation)
    const arrived = new Map(held.map(({ incarnation, stamp }) => [incarnation, stamp]))
    const limits = new Map<Incarnation, number>()
    for (const [incarnation, pid] of origins) {
      const from = round.liveFrom?.({ pid, incarnation }) ?? Infinity
      const reached = Math.max(arrived.get(incarnation) ?? 0, this.fetched.get(incarnation) ?? 0)
      if (from < Infinity) limits.set(incarnation, Math.max(from - 1, reached))
    }
    return limits
  }

  /** Leaves the entries above the limits to come live, in later rounds too. */
  limitTo(limits: ReadonlyMap<Incarnation, number>): void {
    for (const [incarnation, clock] of this.fetched)
      this.fetched.set(incarnation, Math.min(clock, limits.get(incarnation) ?? clock))
  }

  /** @param held the live entries that have waited for the round */
  advance(round: Round, held: readonly Entry[]): void {
    const { fetched, silent, running } = this
    const isFirst = this.began === undefined
    this.began ??= new Map([
      // For a publisher that has closed without an answer, the feed begins with its first live entry.
      ...held.toReversed().map(({ incarnation, stamp }) => [incarnation, stamp] as const),
      ...round.clocks,
      [this.#self.incarnation, this.#ownClock],
    ])
    for (const known of fetched.keys()) if (!running.has(known)) fetched.delete(known)
    for (const [incarnation, clock] of round.clocks) fetched.set(incarnation, clock)
    for (const entry of held) {
      const hasLeft = isFirst && !round.asked.has(entry.pid) && !running.has(entry.incarnation)
      if (hasLeft || isOutOfReach(round, entry)) fetched.set(entry.incarnation, entry.stamp)
    }
    for (const pid of silent) {
      const incarnation = this.#keepers.get(pid)
      if (incarnation === undefined || round.clocks.has(incarnation)) silent.delete(pid)
    }
    for (const pid of round.failed) silent.add(pid)
  }

  /** A third node may be ahead of the publisher's own link to this one, and must not overtake it. */
  comesLive({ pid, incarnation, stamp }: Entry): boolean {
    const isSending =
      incarnation === this.#self.incarnation ||
      (this.#keepers.get(pid) === incarnation && !this.silent.has(pid))
    return isSending && stamp > (this.fetched.get(incarnation) ?? 0)
  }
}
