/**
 * Detects a command for which `apply` throws on only some replicas, even if the machine has no
 * `hash`.
 *
 * A replica sends its peers a `threw` note with the entries at which `apply` threw. A peer that has
 * applied such an entry without an error reports a mismatch, and replies. If nothing throws,
 * nothing is sent. A note can be lost, and a peer that agrees does not reply, so the failures are
 * resent until a matching hash covers them.
 *
 * Both replicas repeat their notes while they differ. The difference ends once a connected peer no
 * longer confirms it, because that peer has replayed its log with other code or has loaded a
 * snapshot.
 */
import type { Index } from '../../consensus/raft/raft-log.ts'
import type { NoteOf } from '../members/notes.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { RunningReplica } from '../replica-driver.ts'
import { replicasOf } from '../../consensus/raft/membership.ts'

/** How many failures are remembered, and how many one `threw` note lists. */
const KEPT_MAX = 10_000
const NOTE_MAX = 2_000
/**
 * How often failures are resent and a difference is confirmed, and after how long a difference
 * expires without a confirmation, both in ticks.
 */
const CONFIRM_TICKS = 4
const EXPIRY_TICKS = 16

/** An entry for which `apply` threw on this replica or on a peer, but not on both. */
interface Difference {
  readonly index: Index
  readonly threwHere: boolean
  /** Ticks without a confirmation, while the peer was reachable. */
  silentTicks: number
}

/**
 * Called when `apply` threw on either this replica or `pid`, but not on both. `message` is set if
 * it threw here.
 */
export type FailureHandler = (pid: Pid, index: Index, message: string | undefined) => void

/** The failed commands of one replica. */
export class FailureCheck {
  readonly #replica: RunningReplica
  readonly #onDifference: FailureHandler
  /** The error messages of all failures after `#knownFrom`, by index in ascending order. */
  readonly #failures = new Map<Index, string>()
  #knownFrom: Index = 0
  #latest: Index = 0
  /** The index of the last failure that was sent to each peer. */
  readonly #told = new Map<Pid, Index>()
  /** The index after which the next resent note to each peer begins. */
  readonly #resendFrom = new Map<Pid, Index>()
  /** The index of each peer's latest matching hash. Failures up to it are not resent. */
  readonly #matched = new Map<Pid, Index>()
  #ticks = 0
  /** Failures of peers at entries that this replica has not applied yet. */
  readonly #pending = new Map<Pid, readonly Index[]>()
  readonly #differing = new Map<Pid, Difference>()

  constructor(replica: RunningReplica, onDifference: FailureHandler) {
    this.#replica = replica
    this.#onDifference = onDifference
  }

  differs(pid: Pid): boolean {
    return this.#differing.has(pid)
  }

  /**
   * Handles a peer's matching hash at `index`, which clears a difference at that entry or an
   * earlier one.
   */
  onMatch(pid: Pid, index: Index): void {
    this.#matched.set(pid, index)
    if (index >= (this.#differing.get(pid)?.index ?? Infinity)) this.#differing.delete(pid)
  }

  onThrew(index: Index, message: string): void {
    this.#failures.set((this.#latest = index), message.slice(0, 200))
    if (this.#failures.size <= KEPT_MAX) return
    // Evict half of the failures at once, because repeatedly deleting the first key of a Map is
    // slow.
    for (const oldest of this.#failures.keys()) {
      if (this.#failures.size <= KEPT_MAX / 2) break
      this.#failures.delete((this.#knownFrom = oldest))
    }
  }

  /**
   * Forgets all failures after a snapshot was loaded, because it does not record which commands
   * threw.
   */
  onRestored(): void {
    this.#failures.clear()
    this.#differing.clear()
    this.#latest = 0
    this.#knownFrom = this.#replica.updater.appliedIndex
  }

  tick(): void {
    const { raft } = this.#replica
    for (const pid of [...this.#pending.keys()]) this.#compare(pid, [])
    for (const [pid, difference] of this.#differing) this.#confirm(pid, difference)
    if (this.#latest === 0) return
    const isResendDue = ++this.#ticks % CONFIRM_TICKS === 0
    for (const pid of replicasOf(raft.log.membership)) {
      if (pid === raft.pid) continue
      if (isResendDue && !this.differs(pid)) this.#resend(pid)
      const last = this.#send(pid, this.#told.get(pid) ?? 0).at(-1)
      if (last !== undefined) this.#told.set(pid, last)
    }
  }

  onNote(from: Pid, { indexes, isReply }: NoteOf<'threw'>): void {
    if (!replicasOf(this.#replica.raft.log.membership).includes(from)) return
    const [index = 0] = indexes
    const known = this.#differing.get(from)
    if (known?.index === index && known.threwHere === isReply) {
      known.silentTicks = 0
      if (!isReply)
        this.#replica.link.note(from, { type: 'threw', indexes: [index], isReply: true })
    } else if (!isReply) this.#compare(from, indexes)
    else if (this.#failures.has(index)) this.#report(from, index)
  }

  /** Sends a peer one note with the first failures after `from`. Returns the indexes that it sent. */
  #send(pid: Pid, from: Index): readonly Index[] {
    if (from >= this.#latest) return []
    const indexes = [...this.#failures.keys()].filter((index) => index > from).slice(0, NOTE_MAX)
    return this.#replica.link.note(pid, { type: 'threw', indexes, isReply: false }) ? indexes : []
  }

  /** Resends one note of failures, and starts over after the last one, which is not full. */
  #resend(pid: Pid): void {
    const from = Math.max(this.#resendFrom.get(pid) ?? 0, this.#matched.get(pid) ?? 0)
    this.#resendFrom.set(pid, this.#send(pid, from)[NOTE_MAX - 1] ?? 0)
  }

  #confirm(pid: Pid, difference: Difference): void {
    const { link } = this.#replica
    if (!link.reaches(pid)) return
    if (++difference.silentTicks > EXPIRY_TICKS) this.#differing.delete(pid)
    else if (difference.threwHere && difference.silentTicks % CONFIRM_TICKS === 0) {
      link.note(pid, { type: 'threw', indexes: [difference.index], isReply: false })
    } else if (difference.silentTicks % CONFIRM_TICKS === 0) link.greet(pid)
  }

  #compare(pid: Pid, more: readonly Index[]): void {
    const { link, updater } = this.#replica
    const applied = updater.isLoading ? 0 : updater.appliedIndex
    const indexes = [...new Set([...(this.#pending.get(pid) ?? []), ...more])]
    const later = indexes.filter((index) => index > applied).slice(0, KEPT_MAX)
    if (later.length > 0) this.#pending.set(pid, later)
    else this.#pending.delete(pid)
    const index = indexes.find(
      (one) => one > this.#knownFrom && one <= applied && !this.#failures.has(one),
    )
    if (index === undefined) return
    link.note(pid, { type: 'threw', indexes: [index], isReply: true })
    this.#report(pid, index)
  }

  #report(pid: Pid, index: Index): void {
    if (this.#differing.has(pid)) return
    this.#differing.set(pid, { index, threwHere: this.#failures.has(index), silentTicks: 0 })
    this.#onDifference(pid, index, this.#failures.get(index))
  }
}
