/** The membership of a group: its replicas and their roles. */
import type { Peer } from '../../../common/model/peer.ts'
import type { Pid } from '../../../common/model/pid.ts'

/**
 * The voting replicas. During joint consensus, majorities of both the new and the old voters must
 * agree (thesis, section 4.3).
 */
export interface Voters {
  readonly voters: readonly Pid[]
  /** The old voters during joint consensus; otherwise empty. */
  readonly outgoing: readonly Pid[]
}

/** The replicas of a group. */
export interface Membership extends Voters {
  /** Replicas that receive the log, but are not part of any quorum. */
  readonly learners: readonly Pid[]
  /** Outgoing voters that become learners when joint consensus ends. */
  readonly learnersNext: readonly Pid[]
  /**
   * The final voters of the change in progress; empty if there is no change. See
   * `reconfiguration.ts`.
   */
  readonly target: readonly Pid[]
  /** The recorded disk of each replica. A replica that is not listed is accepted with any disk. */
  readonly identities: ReadonlyMap<Pid, RecordedIdentity>
  /**
   * The addresses of replicas that were added later. Those of the founders come from the nodes'
   * configs.
   */
  readonly addresses: ReadonlyMap<Pid, Peer>
  /** The version of the state machine; absent for version 1. See `versions.ts`. */
  readonly version?: number
  /**
   * A random number that distinguishes this group from others of the same name. It is set with the
   * first `version`.
   */
  readonly founding?: number
}

/** Returns the version of the state machine that is in force with a membership. */
export function versionOf({ version = 1 }: Membership): number {
  return version
}

/** The disk of a replica as the log has recorded it: see `identity.ts`. */
export interface RecordedIdentity {
  readonly replicaId: number
  readonly incarnation: number
}

/** Returns a membership without a change in progress. */
export function membershipOf(voters: readonly Pid[], learners: readonly Pid[] = []): Membership {
  return {
    voters,
    outgoing: [],
    learners,
    learnersNext: [],
    target: [],
    identities: new Map(),
    addresses: new Map(),
  }
}

/** Returns every replica once, in the order of their pids. */
export function replicasOf({ voters, outgoing, learners }: Membership): readonly Pid[] {
  return [...new Set([...voters, ...outgoing, ...learners])].sort((a, b) => a - b)
}

/** Returns whether a replica votes, either as a new or as an outgoing voter. */
export function isVoter({ voters, outgoing }: Voters, pid: Pid): boolean {
  return voters.includes(pid) || outgoing.includes(pid)
}
