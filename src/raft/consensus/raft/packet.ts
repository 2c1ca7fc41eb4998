/**
 * Encodes and decodes the messages between replicas. Decoding validates every field, because a
 * value may be corrupt or come from another program.
 */
import { isBytes } from '../../../common/base/built-ins.ts'
import { type Fields, isCount, isObject } from '../../../common/base/fields.ts'
import type {
  AppendRequest,
  ChangeOutcome,
  Conflict,
  LostDisk,
  MembershipChange,
  RaftMessage,
} from './raft-message.ts'
import type { Peer } from '../../../common/model/peer.ts'
import { INCARNATIONS_MAX, type ReplicaIdentity } from './identity.ts'
import { ENTRY_KIND, visitEntries } from '../log/entries.ts'
import { decodeBlock } from '../log/block.ts'
import { type Pid, isPid } from '../../../common/model/pid.ts'
import { type EntryBlock, type LogPosition, lastIndexOf } from './raft-log.ts'

/** A message together with the identity of its sender's disk. */
export interface Packet {
  /** The name of the group, because several groups may share a node. */
  readonly raft: string
  readonly identity: ReplicaIdentity
  readonly message: RaftMessage
}

/** The maximum number of replicas in a group. */
export const MEMBERS_MAX = 1_000
/** Maximum length of an endpoint or a public key, in characters. */
export const TEXT_MAX = 1_000
const OUTCOMES: readonly ChangeOutcome[] = ['done', 'in-progress', 'no-voters', 'not-caught-up']

/** Converts a message to plain values that the codec can encode. */
export function encodeMessage(message: RaftMessage): object {
  if (message.type !== 'append-request' || message.blocks.length === 0) return message
  // Omit a block's `membership` field, because the receiver decodes it from the bytes.
  const blocks = message.blocks.map(({ term, first, count, bytes }) => [term, first, count, bytes])
  return { ...message, blocks }
}

/** Returns whether a value is addressed to this group, without validating it. */
export function isPacketOf(group: string, value: unknown): value is Fields {
  return isObject(value) && value['raft'] === group
}

/** Decodes a packet, or returns undefined if it is invalid. */
export function decodePacket(value: unknown): Packet | undefined {
  if (!isObject(value)) return undefined
  const { raft } = value
  const identity = decodeIdentity(value['identity'])
  const message = isObject(value['message']) ? decodeMessage(value['message']) : undefined
  if (typeof raft !== 'string' || identity === undefined || message === undefined) return undefined
  return { raft, identity, message }
}

function decodeIdentity(value: unknown): ReplicaIdentity | undefined {
  if (!isObject(value)) return undefined
  const { replicaId, incarnations } = value
  const isValid =
    isCount(replicaId) &&
    Array.isArray(incarnations) &&
    incarnations.length <= INCARNATIONS_MAX &&
    incarnations.every(isCount)
  return isValid ? { replicaId, incarnations } : undefined
}

function decodeMessage(fields: Fields): RaftMessage | undefined {
  const { type, term, index, id, lease } = fields
  switch (type) {
    case 'vote-request': {
      const last = decodePosition(fields['last'])
      const { preVote, isTransfer } = fields
      const areFlags = typeof preVote === 'boolean' && typeof isTransfer === 'boolean'
      if (!areFlags || !isCount(term) || last === undefined) return undefined
      return { type, preVote, term, last, isTransfer }
    }
    case 'vote-answer': {
      const { preVote, election, granted } = fields
      const isValid = typeof preVote === 'boolean' && typeof granted === 'boolean'
      if (!isValid || !isCount(election) || !isCount(term)) return undefined
      return { type, preVote, election, term, granted }
    }
    case 'append-request':
      return decodeAppendRequest(fields)
    case 'append-answer': {
      const { round, match } = fields
      const conflict = decodeConflict(fields['conflict'])
      if (!isCount(term) || !isCount(round) || !isCount(match) || conflict === 'invalid') {
        return undefined
      }
      const answer = { type, term, round, match } as const
      return conflict === undefined ? answer : { ...answer, conflict }
    }
    case 'timeout-now':
      return isCount(term) ? { type, term } : undefined
    case 'transfer-request': {
      const { to } = fields
      if (!isCount(to)) return undefined
      return fields['isNamed'] === true ? { type, to, isNamed: true } : { type, to }
    }
    case 'change-request': {
      const change = decodeChange(fields['change'])
      return isCount(id) && change !== undefined ? { type, id, change } : undefined
    }
    case 'change-answer': {
      const { voters, foreign } = fields
      const outcome = OUTCOMES.find((one) => one === fields['outcome'])
      const isValid = isCount(id) && outcome !== undefined && isPidList(voters)
      if (!isValid) return undefined
      return { type, id, outcome, voters, ...(isPidList(foreign) && { foreign }) }
    }
    case 'snapshot-part': {
      const { size, offset, bytes } = fields
      const last = decodePosition(fields['last'])
      const areCounts = isCount(term) && isCount(id) && isCount(size) && isCount(offset)
      if (!areCounts || last === undefined || !isBytes(bytes)) return undefined
      const isPart = bytes.length > 0 && offset + bytes.length <= size
      return isPart ? { type, term, id, last, size, offset, bytes } : undefined
    }
    case 'snapshot-answer': {
      const { offset } = fields
      const isValid = isCount(term) && isCount(id) && isCount(offset)
      return isValid ? { type, term, id, offset } : undefined
    }
    case 'read-request':
      if (!isCount(id) || typeof lease !== 'boolean') return undefined
      return isCount(term) ? { type, id, lease, term } : undefined
    case 'read-answer':
      return isCount(id) && isCount(index) ? { type, id, index } : undefined
    case 'proposal': {
      const { count, bytes } = fields
      if (!isBytes(bytes) || !isCount(count)) return undefined
      return isProposal(count, bytes) ? { type, count, bytes } : undefined
    }
    case 'introduction': {
      const { hasLog, members, replicaId } = fields
      const isValid = typeof hasLog === 'boolean' && isPidList(members) && isCount(replicaId)
      return isValid ? { type, hasLog, members, replicaId } : undefined
    }
    case 'refusal':
      return { type }
    case 'exclusion': {
      const { replicaId, incarnation } = fields
      const isValid = isCount(replicaId) && isCount(incarnation)
      return isValid ? { type, replicaId, incarnation } : undefined
    }
  }
  return undefined
}

function decodeAppendRequest(fields: Fields): AppendRequest | undefined {
  const { term, round, commitIndex, blocks } = fields
  const previous = decodePosition(fields['previous'])
  const isValid = isCount(term) && isCount(round) && isCount(commitIndex) && Array.isArray(blocks)
  if (!isValid || previous === undefined || previous.term > term) return undefined
  const decoded: EntryBlock[] = []
  let last: LogPosition = previous
  for (const value of blocks as readonly unknown[]) {
    const block = decodeWireBlock(value)
    // Indexes must be consecutive, and terms must never decrease (thesis, section 3.5).
    const isNext = block?.first === last.index + 1 && block.term >= last.term && block.term <= term
    if (block === undefined || !isNext) return undefined
    last = { index: lastIndexOf(block), term: block.term }
    decoded.push(block)
  }
  return { type: 'append-request', term, round, previous, commitIndex, blocks: decoded }
}

function decodeWireBlock(value: unknown): EntryBlock | undefined {
  if (!Array.isArray(value)) return undefined
  const [term, first, count, bytes] = value as readonly unknown[]
  if (!isCount(term) || !isCount(first) || !isCount(count)) return undefined
  return isBytes(bytes) ? decodeBlock(term, first, count, bytes) : undefined
}

/**
 * Returns whether `bytes` hold exactly `count` entries of the kinds that a client may propose:
 * commands and sessions.
 */
export function isProposal(count: number, bytes: Uint8Array): boolean {
  let isAllowed = true
  const found = visitEntries(bytes, (kind) => {
    if (kind !== ENTRY_KIND.command && kind !== ENTRY_KIND.session) isAllowed = false
  })
  return isAllowed && count > 0 && found === count
}

function decodeChange(value: unknown): MembershipChange | undefined {
  if (!isObject(value)) return undefined
  const { add, remove, replace } = value
  if (!isListOf(add, isPeer) || !isPidList(remove) || !isListOf(replace, isDisk)) return undefined
  return { add, remove, replace }
}

function isPeer(value: unknown): value is Peer {
  if (!isObject(value)) return false
  const { pid, endpoint, publicKey } = value
  const areKeys = publicKey === undefined || isText(publicKey) || isListOf(publicKey, isText)
  return isPid(pid) && isText(endpoint) && areKeys
}

function isDisk(value: unknown): value is LostDisk {
  if (!isObject(value)) return false
  return isPid(value['pid']) && isCount(value['replicaId']) && isCount(value['incarnation'])
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value.length <= TEXT_MAX
}

function isListOf<T>(value: unknown, isItem: (item: unknown) => item is T): value is readonly T[] {
  return Array.isArray(value) && value.length <= MEMBERS_MAX && value.every(isItem)
}

function decodePosition(value: unknown): LogPosition | undefined {
  if (!isObject(value)) return undefined
  const { index, term } = value
  return isCount(index) && isCount(term) ? { index, term } : undefined
}

function decodeConflict(value: unknown): Conflict | undefined | 'invalid' {
  if (value === undefined) return undefined
  if (!isObject(value)) return 'invalid'
  const hint = decodePosition(value['hint'])
  const { rejected } = value
  return isCount(rejected) && hint !== undefined ? { rejected, hint } : 'invalid'
}

function isPidList(value: unknown): value is readonly Pid[] {
  return isListOf(value, isPid)
}
