/**
 * Identifies the disk of a replica, so that a wiped or restored disk is not counted in a quorum.
 *
 * A replica whose disk was wiped, or restored from an older copy, has the same pid but has
 * forgotten votes and acknowledged entries. If it counted, two leaders could be elected, and
 * committed entries lost. In this example, `2.b` is the second start of a disk, with the random
 * part `b`:
 *
 *     disk 7, incarnations 1.a            is recorded in the log as 7, 1.a
 *     restarts: 7, 1.a 2.b                continues 1.a: counts, and is recorded as 7, 2.b
 *     wiped:    8, 1.c                    another disk: does not count
 *     restored: 7, 1.a 2.d                does not continue 2.b: does not count
 *
 * A restored disk goes undetected by replicas whose log has not yet recorded its later incarnation.
 */
import { type Membership, type RecordedIdentity, membershipOf, replicasOf } from './membership.ts'
import type { Pid } from '../../../common/model/pid.ts'

/** An incarnation is the number of starts times this step, plus a random part. */
export const INCARNATION_STEP = 2 ** 32
/** Maximum number of incarnations that a disk remembers. */
export const INCARNATIONS_MAX = 1_000

/** The identity of a replica's disk, which is sent with each message. */
export interface ReplicaIdentity {
  /** A random number that the disk got when it was first used. */
  readonly replicaId: number
  /**
   * One number for each recent start on this disk, ending with the current start. Each number has a
   * random part, so two copies of a disk differ from their next start on. A start is dropped some
   * time after the log has recorded a later one.
   */
  readonly incarnations: readonly number[]
}

/**
 * Returns the form of an identity that the log records: the disk's id and its latest incarnation.
 */
export function recordOf({ replicaId, incarnations }: ReplicaIdentity): RecordedIdentity {
  return { replicaId, incarnation: incarnations.at(-1) ?? 0 }
}

/**
 * Returns whether a disk is the recorded one, and has not been rolled back to an earlier
 * incarnation.
 */
export function continues(identity: ReplicaIdentity, recorded: RecordedIdentity): boolean {
  const { replicaId, incarnations } = identity
  if (replicaId !== recorded.replicaId) return false
  if (incarnations.includes(recorded.incarnation)) return true
  // Also accept a disk that lists only later incarnations, unless its list is full. Until then, a
  // disk drops old ones only after its own log records a later one, so this replica's log is merely
  // behind.
  const isLater = startsOf(incarnations[0] ?? 0) > startsOf(recorded.incarnation)
  return isLater && incarnations.length < INCARNATIONS_MAX
}

/** Returns the number of starts that an incarnation encodes. */
export function startsOf(incarnation: number): number {
  return Math.floor(incarnation / INCARNATION_STEP)
}

/**
 * Returns the membership with a replica's current incarnation recorded, or undefined if nothing
 * changes. A new member's disk is recorded at its first message, provided that the group tracks
 * disks.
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

/**
 * Returns the first membership of a group, in which every replica is a voter with its disk
 * recorded.
 */
export function foundingMembership(identities: ReadonlyMap<Pid, RecordedIdentity>): Membership {
  const voters = [...identities.keys()].sort((a, b) => a - b)
  return { ...membershipOf(voters), identities }
}
