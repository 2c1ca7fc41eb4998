/**
 * The origin of a log identifies its founding, which is the bootstrap that created its group. Index
 * and term identify an entry only within one founding, so replicas of different foundings must not
 * compare logs, count votes or exclude each other.
 *
 * Two logs have the same founding if their committed founding numbers are equal. But a group has
 * that number only from its first version entry on, and a restarted replica may not know that the
 * entry is committed. In those cases, the proof is a disk that both logs list: a disk's id is
 * random, and a group records only disks that are empty or its own. A recorded member can therefore
 * always prove its origin.
 */
import { EMPTY_LIST } from '../../../common/base/list.ts'
import type { Membership } from './membership.ts'
import type { RaftLog } from './raft-log.ts'
import type { ReplicaIdentity } from './identity.ts'

/**
 * Identifies the group that a log comes from: its committed `founding` number or 0, followed by the
 * ids of its disks. It is empty for an empty log.
 */
export type Origin = readonly number[]

/**
 * Returns the origin of a log with this membership.
 * @param replicaId the id of the disk that holds the log, if known
 */
export function originOf(
  { identities }: Membership,
  founding: number | undefined,
  replicaId?: number,
): Origin {
  if (identities.size === 0) return EMPTY_LIST
  const disks = new Set([...identities.values()].map((disk) => disk.replicaId))
  return [founding ?? 0, ...(replicaId === undefined ? disks : disks.add(replicaId))]
}

/**
 * Returns whether two logs must be treated as different groups: both have entries, and nothing
 * proves a common founding.
 */
export function areForeign(a: Origin, b: Origin): boolean {
  if (a.length === 0 || b.length === 0) return false
  if (a[0] !== 0 && b[0] !== 0) return a[0] !== b[0]
  return !a.some((disk, at) => at > 0 && b.includes(disk, 1))
}

interface OriginHolder {
  readonly log: RaftLog
  readonly commitIndex: number
  readonly identity: ReplicaIdentity
  origin: Origin
  originMembership: Membership | undefined
}

/** Keeps `raft.origin` up to date. */
export function updateOrigin(raft: OriginHolder): void {
  const { log, commitIndex, identity } = raft
  const { membership } = log
  // Use only a committed founding number, because each leader draws its own until one is committed.
  const { founding = 0 } =
    log.membershipIndex <= commitIndex ? membership : log.membershipAt(commitIndex)
  if (raft.originMembership === membership && (raft.origin[0] ?? 0) === founding) return
  raft.originMembership = membership
  raft.origin = originOf(membership, founding, identity.replicaId)
}
