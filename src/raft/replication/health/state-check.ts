/**
 * Compares the states of the replicas without writing to the log.
 *
 * The leader sends a `check` note with its last index before it sends any later entry, so no
 * replica has applied more when the note arrives. Each replica computes a digest when it reaches
 * that index, and sends it to all the others.
 */
import type { Index } from '../../consensus/raft/raft-log.ts'
import type { NoteOf } from '../members/notes.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { RunningReplica } from '../replica-driver.ts'
import { replicasOf } from '../../consensus/raft/membership.ts'
import { voteResult } from '../../consensus/raft/quorum.ts'

const CHECK_MS = 2_000
/**
 * Maximum fraction of the leader's time that is spent on hashing. A slow hash is computed less
 * often.
 */
const TIME_SHARE = 0.02
const ROUNDS_MAX = 8
/**
 * An offset that replicas without a `hash` add to the id of a round. During the rollout of a
 * `hash`, members therefore keep the two kinds of digests apart. Leaders' ids are
 * below this offset.
 */
const WITHOUT_HASH = 2 ** 52

/** Computes digests, and receives the results of the comparisons. */
export interface CheckHandler {
  /** Whether the digest comes from `stateDigest`, because the machine has no `hash`. */
  readonly isImplicit?: boolean
  /** Returns the digest of the current state; undefined if the state is not to be compared. */
  digest(): string | undefined
  /** The state of `pid` has begun to differ from that of this replica. */
  onMismatch(pid: Pid, index: Index): void
  onMatch(pid: Pid, index: Index): void
  /** A majority agrees on a state that differs from this replica's. */
  onOutvoted(majority: readonly Pid[]): void
}

interface Round {
  readonly index: Index
  readonly digests: Map<Pid, string>
  /**
   * Whether this replica still has to compute its digest. Only the leader's `check` sets this, or
   * late digests would trigger each other forever.
   */
  isDue: boolean
}

/** The comparisons of one replica. */
export class StateCheck {
  readonly #replica: RunningReplica
  readonly #handler: CheckHandler
  readonly #rounds = new Map<number, Round>()
  readonly #differing = new Set<Pid>()
  /** The replicas that have sent a digest since the last round began. */
  readonly #heard = new Set<Pid>()
  #dueMs = -Infinity

  constructor(replica: RunningReplica, handler: CheckHandler) {
    this.#replica = replica
    this.#handler = handler
  }

  /** Returns whether the latest comparison with a replica has found a difference. */
  differs(pid: Pid): boolean {
    return this.#differing.has(pid)
  }

  /** On the leader, starts a round of comparisons if one is due. */
  tick(): void {
    const { raft, link, scheduler } = this.#replica
    if (raft.followers.size === 0 || scheduler.now() < this.#dueMs) return
    this.#dueMs = scheduler.now() + CHECK_MS
    const check = { type: 'check', id: link.newId(), index: raft.log.last.index } as const
    for (const pid of raft.followers.keys()) link.note(pid, check)
    this.onNote(raft.pid, check)
  }

  onNote(from: Pid, note: NoteOf<'check' | 'digest'>): void {
    const { raft, link } = this.#replica
    const members = replicasOf(raft.log.membership)
    if (!members.includes(from) || (note.type === 'check' && from !== raft.leader)) return
    const { index } = note
    const id = note.id + (note.type === 'check' && this.#handler.isImplicit ? WITHOUT_HASH : 0)
    const round = this.#rounds.get(id) ?? { index, digests: new Map(), isDue: false }
    if (round.index !== index) return
    this.#rounds.set(id, round)
    const [oldest = id] = this.#rounds.keys()
    if (this.#rounds.size > ROUNDS_MAX) this.#rounds.delete(oldest)
    if (note.type === 'digest') {
      this.#heard.add(from)
      // The peer's machine now has a `hash` and ours has none, so no later comparison could clear
      // the difference.
      if (this.#handler.isImplicit && id < WITHOUT_HASH) this.#differing.delete(from)
      round.digests.set(from, note.digest)
      return this.#compare(round)
    }
    round.isDue = true
    if (from !== raft.pid) {
      // Greet the other followers, because notes go only to peers that have sent a packet, and
      // followers otherwise exchange none.
      for (const pid of members) if (pid !== from && !this.#heard.has(pid)) link.greet(pid)
      this.#heard.clear()
    }
    this.onAdvanced()
  }

  /** Computes and sends the digests that are due at the applied index. */
  onAdvanced(): void {
    const { raft, link, updater, scheduler } = this.#replica
    for (const [id, round] of this.#rounds) {
      const { index, digests } = round
      if (!round.isDue || index !== updater.appliedIndex || updater.isLoading) continue
      round.isDue = false
      const startMs = scheduler.now()
      const digest = this.#handler.digest()
      this.#dueMs = Math.max(this.#dueMs, startMs + (scheduler.now() - startMs) / TIME_SHARE)
      // Without a `hash`, clear the differences once the state cannot be compared, as when it has
      // become too large.
      if (digest === undefined && this.#handler.isImplicit) this.#differing.clear()
      if (digest === undefined) continue
      digests.set(raft.pid, digest)
      for (const pid of replicasOf(raft.log.membership)) {
        link.note(pid, { type: 'digest', id, index, digest })
      }
      this.#compare(round)
    }
  }

  /** Discards this replica's digests after a snapshot has replaced its state. */
  onRestored(): void {
    for (const { digests } of this.#rounds.values()) digests.delete(this.#replica.raft.pid)
  }

  #compare({ index, digests }: Round): void {
    const { raft } = this.#replica
    const own = digests.get(raft.pid)
    if (own === undefined) return
    for (const [pid, digest] of digests) {
      if (digest === own) {
        this.#differing.delete(pid)
        this.#handler.onMatch(pid, index)
      } else if (!this.#differing.has(pid)) {
        this.#differing.add(pid)
        this.#handler.onMismatch(pid, index)
      }
    }
    for (const digest of new Set(digests.values())) {
      const agrees = (pid: Pid): boolean => digests.get(pid) === digest
      if (digest === own || voteResult(raft.log.membership, agrees) !== 'won') continue
      this.#handler.onOutvoted([...digests.keys()].filter(agrees))
    }
  }
}
