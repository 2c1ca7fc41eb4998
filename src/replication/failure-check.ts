/**
 * Notices a command for which `apply` throws at some replicas only, also without a `hash`.
 *
 * A replica names the entries at which it threw. One that has applied such an entry without an error
 * reports that, and replies. A group in which nothing throws sends nothing.
 */
import type { Index } from '../consensus/raft/raft-log.ts'
import type { NoteOf } from './notes.ts'
import type { Pid } from '../model/pid.ts'
import type { RunningReplica } from './replica-driver.ts'
import { replicasOf } from '../consensus/raft/membership.ts'

/** How many failures are remembered, and how many one note names. */
const KEPT_MAX = 10_000
const NOTE_MAX = 2_000

/** Gets a command that threw at one of this replica and `pid`; `message` if it was at this one. */
export type FailureHandler = (pid: Pid, index: Index, message: string | undefined) => void

/** The failed commands of one replica. */
export class FailureCheck {
  readonly #replica: RunningReplica
  readonly #onDifference: FailureHandler
  /** The messages by entry, ascending: all failures behind `#knownFrom`. */
  readonly #failures = new Map<Index, string>()
  #knownFrom: Index = 0
  #latest: Index = 0
  /** The last failure that each peer was told of. */
  readonly #told = new Map<Pid, Index>()
  /** Failures of peers at entries that this replica has not applied yet. */
  readonly #pending = new Map<Pid, readonly Index[]>()
  readonly #differing = new Set<Pid>()

  constructor(replica: RunningReplica, onDifference: FailureHandler) {
    this.#replica = replica
    this.#onDifference = onDifference
  }

  onThrew(index: Index, message: string): void {
    this.#failures.set((this.#latest = index), message.slice(0, 200))
    if (this.#failures.size <= KEPT_MAX) return
    // In one sweep: deleting the first key of a Map again and again is slow.
    for (const oldest of this.#failures.keys()) {
      if (this.#failures.size <= KEPT_MAX / 2) break
      this.#failures.delete((this.#knownFrom = oldest))
    }
  }

  /** Nothing is known of the commands in a snapshot. */
  onRestored(): void {
    this.#failures.clear()
    this.#differing.clear()
    this.#latest = 0
    this.#knownFrom = this.#replica.updater.appliedIndex
  }

  tick(): void {
    const { raft, link } = this.#replica
    for (const pid of [...this.#pending.keys()]) this.#compare(pid, [])
    if (this.#latest === 0) return
    for (const pid of replicasOf(raft.log.membership)) {
      const told = this.#told.get(pid) ?? 0
      if (pid === raft.pid || told >= this.#latest) continue
      const indexes = [...this.#failures.keys()].filter((index) => index > told).slice(0, NOTE_MAX)
      const isSent = link.note(pid, { type: 'threw', indexes, isReply: false })
      if (isSent) this.#told.set(pid, indexes.at(-1) ?? this.#latest)
    }
  }

  onNote(from: Pid, { indexes, isReply }: NoteOf<'threw'>): void {
    if (!replicasOf(this.#replica.raft.log.membership).includes(from)) return
    const [index = 0] = indexes
    if (!isReply) this.#compare(from, indexes)
    else if (this.#failures.has(index)) this.#report(from, index)
  }

  #compare(pid: Pid, more: readonly Index[]): void {
    const { link, updater } = this.#replica
    const applied = updater.isLoading ? 0 : updater.appliedIndex
    const indexes = [...(this.#pending.get(pid) ?? []), ...more]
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
    this.#differing.add(pid)
    this.#onDifference(pid, index, this.#failures.get(index))
  }
}
