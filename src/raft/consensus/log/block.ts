/** Builds blocks (batches of log entries) from the bytes in a log file or a message. */
import { invariant } from '../raft/invariant.ts'
import type { EntryBlock, Index, Term } from '../raft/raft-log.ts'
import { ENTRY_KIND, encodeEntries, visitEntries } from './entries.ts'
import { decodeMembership, encodeMembership } from './membership-bytes.ts'
import type { Membership } from '../raft/membership.ts'

/**
 * Returns a block whose only entry changes the membership.
 *
 * @throws InvariantViolation if the encoded membership does not decode to the same roles
 */
export function membershipBlock(term: Term, first: Index, membership: Membership): EntryBlock {
  const payload = encodeMembership(membership)
  const decoded = decodeMembership(payload)
  const isSame = decoded !== undefined && rolesOf(decoded) === rolesOf(membership)
  invariant(isSame, 'followers must be able to decode every membership change')
  const bytes = encodeEntries([{ kind: ENTRY_KIND.membership, payload }])
  return { term, first, count: 1, membership, bytes }
}

/**
 * Decodes a block of entries, including the membership if the block changes it.
 * @returns undefined if `bytes` are not exactly `count` valid entries
 */
export function decodeBlock(
  term: Term,
  first: Index,
  count: number,
  bytes: Uint8Array,
): EntryBlock | undefined {
  let payload: Uint8Array | undefined
  const found = visitEntries(bytes, (kind, start, end) => {
    if (kind === ENTRY_KIND.membership) payload = bytes.subarray(start, end)
  })
  if (found !== count || count === 0) return undefined
  if (payload === undefined) return { term, first, count, bytes }
  const membership = count === 1 ? decodeMembership(payload) : undefined
  return membership === undefined ? undefined : { term, first, count, membership, bytes }
}

function rolesOf({ voters, outgoing, learners, learnersNext }: Membership): string {
  const roles = [voters, outgoing, learners, learnersNext]
  return JSON.stringify(roles.map((pids) => pids.toSorted((a, b) => a - b)))
}
