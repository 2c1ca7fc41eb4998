/**
 * Which founding a log comes from. Index and term identify an entry only within one founding, so
 * replicas of different foundings must not compare logs, count votes or exclude each other.
 *
 * Two logs are of one founding if their committed founding numbers are equal. A group has that
 * number only from its first version entry on, and a restarted replica may not know that the entry
 * is committed. Then a disk that both logs name is the proof: a disk's id is random, and a group
 * records only disks that are empty or its own. So a recorded member always has proof.
 */
import { EMPTY_LIST } from '../../../common/base/list.ts'
import type { Membership } from './membership.ts'
import type { RaftLog } from './raft-log.ts'
import type { ReplicaIdentity } from './identity.ts'

/** The committed founding number or 0, then the ids of disks. It is empty for an empty log. */
export type Origin = readonly number[]

/** @param replicaId the disk that has the membership, if any */
export function originOf(
  { identities }: Membership,
  founding: number | undefined,
  replicaId?: number,
): Origin {
  if (identities.size === 0) return EMPTY_LIST
  const disks = new Set([...identities.values()].map((disk) => disk.replicaId))
  return [founding ?? 0, ...(replicaId === undefined ? disks : disks.add(replicaId))]
}

/** Returns whether both logs have entries, and nothing proves that they are of one founding. */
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
  // Each leader draws its own founding number until one of them is committed.
  const { founding = 0 } =
    log.membershipIndex <= commitIndex ? membership : log.membershipAt(commitIndex)
  if (raft.originMembership === membership && (raft.origin[0] ?? 0) === founding) return
  raft.originMembership = membership
  raft.origin = originOf(membership, founding, identity.replicaId)
}
