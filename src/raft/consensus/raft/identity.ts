/**
 * Which disk a replica has, so that one that has forgotten its promises is not counted.
 *
 * A vote or an acknowledgement is a promise of a disk. A replica whose disk was wiped, or replaced
 * by an older copy, has the same pid and would break them: two leaders could be elected, and
 * committed entries lost.
 *
 *     disk 7, incarnations 1.a            is recorded in the log as 7, 1.a
 *     restarts: 7, 1.a 2.b                continues 1.a: counts, and is recorded as 7, 2.b
 *     wiped:    8, 1.c                    another disk: does not count
 *     restored: 7, 1.a 2.d                does not continue 2.b: does not count
 *
 * A restored disk counts for replicas whose log does not have its later incarnation yet.
 */
import { type Membership, type RecordedIdentity, membershipOf, replicasOf } from './membership.ts'
import type { Pid } from '../../../common/model/pid.ts'

/** An incarnation counts up by this, plus a random part. */
export const INCARNATION_STEP = 2 ** 32
/** The most incarnations that a disk remembers. */
export const INCARNATIONS_MAX = 1_000

/** The disk of a replica as it introduces itself with each message. */
export interface ReplicaIdentity {
  /** A random number that the disk got when it was first used. */
  readonly replicaId: number
  /**
   * The starts of the replica on this disk, from the one that its log has recorded to the present
   * one. Each number has a random part: two copies of a disk never have the same next one.
   */
  readonly incarnations: readonly number[]
}

/** Returns the identity that a log would record. */
export function recordOf({ replicaId, incarnations }: ReplicaIdentity): RecordedIdentity {
  return { replicaId, incarnation: incarnations.at(-1) ?? 0 }
}

/** Returns whether a disk is the recorded one, and has not lost its later incarnations. */
export function continues(identity: ReplicaIdentity, recorded: RecordedIdentity): boolean {
  const { replicaId, incarnations } = identity
  if (replicaId !== recorded.replicaId) return false
  if (incarnations.includes(recorded.incarnation)) return true
  // A disk forgets early incarnations once its log has recorded later ones: this log is behind.
  const isLater = startsOf(incarnations[0] ?? 0) > startsOf(recorded.incarnation)
  return isLater && incarnations.length < INCARNATIONS_MAX
}

/** Returns how often a disk had been started at an incarnation. */
export function startsOf(incarnation: number): number {
  return Math.floor(incarnation / INCARNATION_STEP)
}

/**
 * Returns the membership with the present incarnation of a replica; undefined if it has it. The
 * disk of a new replica is recorded with its first message, if the group tracks disks at all.
 */
export function withIncarnation(
  membership: Membership,
  pid: Pid,
  identity: ReplicaIdentity,
): Membership | undefined {
  const { identities } = membership
  const recorded = identities.get(pid)
  const next = recordOf(identity)
  if (recorded?.incarnation === next.incarnation) return undefined
  const isTracked = identities.size > 0 && replicasOf(membership).includes(pid)
  if (recorded === undefined && !isTracked) return undefined
  return { ...membership, identities: new Map([...identities, [pid, next]]) }
}

/** Returns the first membership of a group: every replica with its disk. */
export function foundingMembership(identities: ReadonlyMap<Pid, RecordedIdentity>): Membership {
  const voters = [...identities.keys()].sort((a, b) => a - b)
  return { ...membershipOf(voters), identities }
}
