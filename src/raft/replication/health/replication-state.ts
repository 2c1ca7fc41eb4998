/** Whether a replica keeps up with its group, and why not. */
import { STALE_READS } from '../state/stale-state.ts'
import type { Index } from '../../consensus/raft/raft-log.ts'
import type { Peers } from '../../../common/model/peer.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { RaftMessage } from '../../consensus/raft/raft-message.ts'
import type { RunningReplica } from '../replica-driver.ts'
import { ownSyncMs, peersMs, slackMs } from '../../consensus/raft/pace.ts'
import type { HINDRANCES } from '../../consensus/raft/raft-state.ts'
import { hindranceOf } from '../../consensus/raft/election.ts'
import { voteResult } from '../../consensus/raft/quorum.ts'
import { replicasOf } from '../../consensus/raft/membership.ts'

/**
 * How well a replica keeps up with its group:
 * - `starting`: it has not caught up with a leader since it was opened;
 * - `cut-off`: it has not heard from a leader for a while;
 * - `behind`: it lacks entries that were committed a while ago, or is being repaired;
 * - `excluded`: the group does not recognize its disk;
 * - `foreign`: it has no leader, and the leader of a different group of the same name treats it as
 *   a member.
 */
export type ReplicationState =
  'current' | 'starting' | 'cut-off' | 'behind' | 'removed' | 'excluded' | 'foreign'

/** How often `tick` must be called. */
export const TICK_MS = 500
/**
 * How long a replica may lack a leader or committed entries before it is `cut-off` or `behind`.
 * It is longer than an election after a crash takes.
 */
const GRACE_MS = 2_000

const HINDRANCE_TEXTS: Readonly<Record<(typeof HINDRANCES)[number], string>> = {
  recovering: 'has lost entries from its disk, and votes only for a member that has them',
  excluded: 'has a folder that the group does not recognize',
  'disk-full': 'cannot write to its disk',
  'disk-stalled': 'has a disk that takes longer than diskStallMs to sync',
}

function pidsText(pids: readonly Pid[]): string {
  return `${pids.length === 1 ? 'pid' : 'pids'} ${pids.join(', ')}`
}

/** Works out the replication state of one replica. */
export class ReplicationStateTracker {
  readonly #replica: RunningReplica
  readonly #openedMs: number
  /**
   * The commit index of the previous run, if it closed with a valid state; otherwise the index of
   * the snapshot.
   */
  readonly #savedIndex: Index
  /**
   * The highest index that the previous run may have applied; 0 if it closed with a valid state.
   */
  readonly #reachedIndex: Index
  /** The highest commit index that the latest leader has sent. */
  #leaderCommit: Index = 0
  /** The commit index at each of the last ticks, oldest first. */
  readonly #commits: Index[] = []
  /**
   * The group's commit index when this replica first saw a commit in a leader's own term. The
   * replica is `starting` until it has applied this index.
   */
  #startIndex: Index = Infinity
  #ledMs = -Infinity
  #greetedMs = -Infinity
  /** When a leader last reported that this replica is not a member. */
  #dismissedMs = -Infinity
  #wasMember = false

  constructor(replica: RunningReplica) {
    this.#replica = replica
    this.#openedMs = replica.scheduler.now()
    const { commitIndex, log, recovering, snapshot } = replica.raft
    this.#savedIndex = replica.wasClosed ? commitIndex : (snapshot?.last.index ?? 0)
    this.#reachedIndex = replica.wasClosed ? 0 : Math.max(log.last.index, recovering?.index ?? 0)
  }

  /**
   * Whether local reads can be served. After a crash, they wait until the replica has caught up. A
   * replica with a snapshot stops waiting once no leader is expected.
   */
  get hasState(): boolean {
    const { raft, updater, scheduler, wasClosed } = this.#replica
    if (this.#savedIndex > 0) {
      if (updater.appliedIndex < this.#savedIndex) return false
      return wasClosed || this.#hasCaughtUp || !this.#expectsLeader()
    }
    if (this.#hasCaughtUp) return true
    // If no member has reported that the group exists, the initial state is the correct one.
    const isUnfounded = raft.status.awaited.length > 0 && raft.term === 0 && !raft.isExcluded
    return isUnfounded && scheduler.now() >= this.#openedMs + raft.tuning.electionTimeoutMs
  }

  /** Whether the state may be older than the state that this replica had before a crash. */
  get mayBeStale(): boolean {
    return !this.#hasCaughtUp && this.#replica.updater.appliedIndex < this.#reachedIndex
  }

  /** Whether the next start may serve local reads at once, from the current commit index. */
  get knowsCommit(): boolean {
    return this.#replica.wasClosed || (this.hasState && !this.mayBeStale)
  }

  get leaderCommit(): Index {
    return this.#leaderCommit
  }

  evaluate(): ReplicationState {
    const { raft, updater, scheduler } = this.#replica
    const { log, commitIndex } = raft
    if (raft.role === 'leader') this.#ledMs = scheduler.now()
    // A leader's commit index is current once it has committed an entry of its term.
    const isInformed = raft.leader !== undefined && log.termAt(commitIndex) === raft.term
    if (isInformed && this.#startIndex === Infinity) {
      this.#startIndex = Math.max(commitIndex, this.#leaderCommit)
    }
    if (this.#isForeign()) return 'foreign'
    if (this.#isRemoved()) return 'removed'
    if (raft.isExcluded) return 'excluded'
    if (updater.appliedIndex < this.#startIndex) return 'starting'
    if (this.#isCutOff()) return 'cut-off'
    return updater.isPaused || updater.appliedIndex < (this.#commits[0] ?? 0) ? 'behind' : 'current'
  }

  tick(): void {
    const { raft, link, scheduler } = this.#replica
    if (this.#commits.length === 0) this.#commits.push(0)
    this.#commits.push(Math.max(raft.commitIndex, this.#leaderCommit))
    if (this.#commits.length > 1 + GRACE_MS / TICK_MS) this.#commits.shift()
    if (!this.#isCutOff() || scheduler.now() < this.#greetedMs + GRACE_MS) return
    // Greet the voters, in case this replica was removed while it was away. The leader answers a
    // non-member with a `removed` note.
    this.#greetedMs = scheduler.now()
    if (raft.log.last.index > 1) for (const pid of raft.log.membership.voters) link.greet(pid)
  }

  onMessage(from: Pid, message: RaftMessage): void {
    const { raft, link } = this.#replica
    if (message.type === 'append-request' && message.term >= raft.term) {
      // Keep the previous maximum only for the known leader, so that an unaccepted sender cannot
      // raise it permanently.
      const known = from === raft.leader ? this.#leaderCommit : 0
      this.#leaderCommit = Math.max(known, message.commitIndex)
    }
    if (raft.role !== 'leader' || raft.followers.has(from)) return
    const hasLog = message.type !== 'introduction' || message.hasLog
    if (hasLog && raft.log.membershipIndex <= raft.commitIndex) {
      link.note(from, { type: 'removed', index: raft.commitIndex })
    }
  }

  onRemoved(index: Index): void {
    const { raft, scheduler } = this.#replica
    if (index >= raft.commitIndex) this.#dismissedMs = scheduler.now()
  }

  /**
   * Returns what the replica waits for, as a phrase that follows "the replica"; undefined if it is
   * not waiting.
   */
  waitReason(peers: Peers): string | undefined {
    const { pid, bootstrap, log, status, isExcluded, claim, foreigners } = this.#replica.raft
    if (this.#isForeign()) {
      const advice = 'stop it, move its folder aside, and restart it with an empty one'
      const leader = `the leader (replica ${claim?.from})`
      return `has a folder from another group, so it cannot follow ${leader}: ${advice}`
    }
    if (this.#isRemoved()) return undefined
    const members = bootstrap?.members ?? replicasOf(log.membership)
    const nonPeers = members.filter((one) => one !== pid && !peers.has(one))
    if (nonPeers.length > 0) {
      const advice =
        'add them to the config, or call replica.peers.subscribe(node.peers); ' +
        'if they were shut out, remove them from the group'
      const who = `members that are not peers of its node (${pidsText(nonPeers)})`
      return `is waiting for ${who}: ${advice}`
    }
    const clients = members.filter((one) => peers.get(one)?.occasional)
    if (clients.length > 0) {
      return (
        `is in a group whose members include occasional clients (${pidsText(clients)}): ` +
        'replicas must run on regular peers'
      )
    }
    if (isExcluded) {
      const advice = `check its path, and if the folder is lost, call change({ replace: [${pid}] })`
      return `${HINDRANCE_TEXTS.excluded}: ${advice}`
    }
    if (status.awaited.length > 0) {
      const advice = 'start each of them with the same group and members'
      return `is waiting for founding members (${pidsText(status.awaited)}): ${advice}`
    }
    if (!this.#isCutOff()) return undefined
    if (bootstrap?.isFounded === true) {
      // The advice is conditional, because a founding member is in this state too until the first
      // election ends.
      return 'is waiting for the leader of its group: if it is not a member yet, call change({ add }) on one'
    }
    const calls = this.hasState ? 'writes and linearizable reads' : 'writes and all reads'
    const others = members.filter((one) => foreigners.has(one))
    const cause =
      others.length === 0
        ? ''
        : `, and some members (${pidsText(others)}) have folders from a different group`
    const stale = this.hasState && this.mayBeStale ? `; ${STALE_READS}` : ''
    return `has no leader${cause}: ${calls} wait until ${this.#missing(members)}${stale}`
  }

  /** Describes what must happen before a leader can be elected. */
  #missing(members: readonly Pid[]): string {
    const { raft, link, scheduler } = this.#replica
    const { pid, log, pace, foreigners } = raft
    const nowMs = scheduler.now()
    const isPresent = (one: Pid): boolean =>
      one === pid || (link.reaches(one) && !foreigners.has(one))
    const present = members.filter(isPresent)
    const absent = members.filter((one) => !isPresent(one))
    if (voteResult(log.membership, isPresent) !== 'won') {
      return `a majority of the members (${members.join(', ')}) is connected`
    }
    const hindered = present.flatMap((one) => {
      const hindrance = one === pid ? hindranceOf(raft, nowMs) : pace.peers.get(one)?.hindrance
      return hindrance === undefined ? [] : [`replica ${one} ${HINDRANCE_TEXTS[hindrance]}`]
    })
    const orBack = absent.length === 0 ? '' : `, or until the others (${pidsText(absent)}) are back`
    if (hindered.length > 0) return `a majority can vote${orBack} (${hindered.join('; ')})`
    // Round to whole seconds, because each different text causes a new warning.
    const seconds = (ms: number): string => `up to ${Math.ceil(ms / 1_000)} s`
    const syncMs = Math.max(ownSyncMs(raft, nowMs), peersMs(raft, 'syncMs', nowMs))
    const roundTripMs = peersMs(raft, 'roundTripMs', nowMs)
    const slowMs = raft.tuning.electionTimeoutMs / 4
    if (syncMs >= slowMs)
      return `an election ends, which is slow: disks or busy processes take ${seconds(syncMs)} to sync`
    if (roundTripMs >= slowMs) {
      return `an election ends, which is slow: round trips take ${seconds(roundTripMs)}`
    }
    return (
      `the connected members (${present.join(', ')}) elect one: check that each of them runs its ` +
      'replica, and reaches the others'
    )
  }

  get #hasCaughtUp(): boolean {
    return this.#replica.updater.appliedIndex >= this.#startIndex
  }

  /**
   * Returns whether the replica has a leader that can bring it up to date, or an election may still
   * produce one.
   */
  #expectsLeader(): boolean {
    const { raft, scheduler } = this.#replica
    const canFollow = !raft.isExcluded && raft.disk === 'ready'
    const sinceMs = Math.max(this.#openedMs, canFollow ? this.#contactMs : -Infinity)
    const nowMs = scheduler.now()
    return nowMs < sinceMs + GRACE_MS + 3 * raft.tuning.electionTimeoutMs + slackMs(raft, nowMs)
  }

  #isForeign(): boolean {
    return (this.#replica.raft.claim?.atMs ?? -Infinity) > this.#contactMs && this.#isCutOff()
  }

  get #contactMs(): number {
    return Math.max(this.#ledMs, this.#replica.raft.leaderSeenMs)
  }

  #isCutOff(): boolean {
    const { raft, scheduler } = this.#replica
    const contactTimeoutMs = Math.max(GRACE_MS, 2 * raft.tuning.heartbeatMs)
    const sinceMs = Math.max(this.#contactMs, this.#openedMs)
    return raft.role !== 'leader' && scheduler.now() >= sinceMs + contactTimeoutMs
  }

  #isRemoved(): boolean {
    const { raft, updater } = this.#replica
    const { log, pid } = raft
    if (this.#dismissedMs > this.#contactMs && this.#isCutOff()) return true
    if (raft.bootstrap !== undefined || raft.role === 'leader') return false
    if (replicasOf(log.membership).includes(pid)) {
      // Compare the disk too, because an earlier member may have had the same pid.
      this.#wasMember ||= log.membership.identities.get(pid)?.replicaId === raft.identity.replicaId
      return false
    }
    // A joining replica replays memberships that lack it. So treat its absence as a removal only if
    // no leader has contacted it.
    if (!this.#wasMember) return this.#contactMs === -Infinity && this.#isCutOff()
    return updater.appliedIndex >= log.membershipIndex || this.#isCutOff()
  }
}
