/** The replicas of a group, and which of them count. */
import type { Peer } from '../../../common/model/peer.ts'
import type { Pid } from '../../../common/model/pid.ts'

/**
 * The replicas that count. During a joint change two sets of voters must agree: the new one and the
 * former one (thesis, section 4.3).
 */
export interface Voters {
  readonly voters: readonly Pid[]
  /** The former voters, while a joint change is in force; otherwise empty. */
  readonly outgoing: readonly Pid[]
}

/** The replicas of a group. */
export interface Membership extends Voters {
  /** Replicas that get the log and count in no quorum. */
  readonly learners: readonly Pid[]
  /** Outgoing voters that are learners once the joint change ends. */
  readonly learnersNext: readonly Pid[]
  /** The voters that a change in progress leads to, or none: see `reconfiguration.ts`. */
  readonly target: readonly Pid[]
  /** The disk of each replica. One that is missing here counts with any disk. */
  readonly identities: ReadonlyMap<Pid, RecordedIdentity>
  /** The addresses of the replicas that were added; the others are in the configs of the nodes. */
  readonly addresses: ReadonlyMap<Pid, Peer>
  /** The version of the state machine, from 2 on: see `versions.ts`. */
  readonly version?: number
  /** Tells this group from others of the same name. It is set with the first `version`. */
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

/** Returns whether a replica counts in a quorum. */
export function isVoter({ voters, outgoing }: Voters, pid: Pid): boolean {
  return voters.includes(pid) || outgoing.includes(pid)
}
