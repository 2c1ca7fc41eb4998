/**
 * The requests that a client without a replica sends to a store's members. For example:
 *
 *     { request: 'rx-cluster/store orders', value: { type: 'read', mode: 'local', queries: […] } }
 *
 * A `propose`, `read` or `changes` request gets its reply packed into one binary, which
 * `maxMessageValues` does not limit.
 */
import { isBytes } from '../../../../common/base/built-ins.ts'
import { type Fields, isCount, isObject } from '../../../../common/base/fields.ts'
import type { StoreQuery } from '../../state/store-query.ts'
import type { BlockOutcome } from '../../../replication/commands/relayed-commands.ts'
import type { Decode } from '../../../../common/handlers/decode-with.ts'
import type { Proposal } from '../../../consensus/raft/raft-state.ts'
import type { ReadMode } from './store-access.ts'
import type { RequestDefinition } from '../../../../services/requests/request-definition.ts'
import type { Revision } from '../../state/store-command.ts'
import type { Role } from '../../../consensus/raft/status.ts'
import type { TypeGuard } from '../../../../common/ports/schema.ts'
import { ClusterError } from '../../../../common/model/cluster-error.ts'
import { type Pid, isPid } from '../../../../common/model/pid.ts'
import { isProposal } from '../../../consensus/raft/packet.ts'
import type { PackedRecords } from '../../state/store-record.ts'
import { messagePack } from '../../../../common/codec/message-pack.ts'

/** How long a client usually waits for a reply before it retries, possibly with another member. */
export const ANSWER_MS = 2_000
/** The longest that a client waits for a member that is slow but alive. */
export const SLOW_ANSWER_MS = 60_000
/** How long a member holds a `changes` request open if there is no change. */
export const CHANGES_MS = 1_000
/** Maximum size of a page. A larger page would delay the heartbeats queued behind it. */
export const PAGE_BYTES_MAX = 1024 * 1024
/** Maximum number of prefixes per `changes` request. */
export const PREFIXES_MAX = 32

/** The state of one replica of a store. */
export interface MemberStatus {
  readonly role: Role
  readonly voters: readonly Pid[]
  readonly learners: readonly Pid[]
  /**
   * Whether its disk has lost entries. `isExcluded` means that the group does not recognize its
   * disk. In both cases, the replica cannot become the leader.
   */
  readonly isRecovering: boolean
  readonly isExcluded: boolean
  /** The revision of its latest change. */
  readonly revision: Revision
  /** The total size of the keys and values. */
  readonly bytes: number
}

/** A client's request to a member. */
export type StoreRequest = {
  readonly client?:
    | readonly [
        maxMessageBytes: number,
        founding: number | undefined,
        pageBytes: number,
        /** How long the client may wait for the reply. Default: `ANSWER_MS`. */
        replyTimeoutMs?: number,
      ]
    | undefined
} & (
  | ({ readonly type: 'propose' } & Proposal)
  | { readonly type: 'read'; readonly mode: ReadMode; readonly queries: readonly StoreQuery[] }
  | {
      readonly type: 'changes'
      readonly prefixes: readonly string[]
      readonly wait: boolean
      readonly first: Revision
      /** `prefix` and `last` are sent only for members of 0.16.0, which require `prefix`. */
      readonly prefix?: string
      readonly last?: 0
    }
  | { readonly type: 'status' }
  /** Transfers leadership to the replica `to`, or to any replica if omitted. */
  | { readonly type: 'transfer'; readonly to?: Pid | undefined }
)

/**
 * A member's reply. The result is in `packed`, or in the field named after the request's `type`.
 */
export interface StoreReply {
  /** The leader that the replica follows. */
  readonly leader: Pid | null
  /** An encoded `PackedReply`. */
  readonly packed?: Uint8Array | undefined
  readonly status?: MemberStatus | undefined
  /** The pid of the new leader. */
  readonly transfer?: Pid | undefined
}

/**
 * An answer with encoded values. It is null if the member cannot pin another revision for a
 * listing, and the client then retries.
 */
export type PackedAnswer = readonly [PackedRecords, revision: Revision, isPinned: boolean] | null

/**
 * A reply that is sent as one binary. A member that cannot serve the request sends only `member`,
 * its own state.
 */
export interface PackedReply {
  readonly member: readonly [
    replicationState: string,
    founding: number | undefined,
    version: number,
    voters: readonly Pid[],
    maxMessageBytes: number,
    maxMessageValues: number,
    repairs?: number,
    mayBeStale?: boolean,
    isFull?: boolean,
  ]
  readonly propose?: BlockOutcome | undefined
  /** The answers to as many of the queries as fit, in order. */
  readonly read?: readonly PackedAnswer[] | undefined
  readonly changes?: readonly [PackedRecords, next: Revision, isPartial: boolean] | undefined
}

const codec = messagePack({ maxMessageValues: 2 ** 19, lendsBinaries: true })

/** Encodes a reply for the `packed` field. */
export function packReply(reply: PackedReply): Uint8Array {
  const { memory, start, end } = codec.encode(reply, 0)
  return memory.subarray(start, end)
}

/** @throws Error if the bytes are not a valid reply */
export function unpackReply(bytes: Uint8Array): PackedReply {
  const reply = codec.decode(bytes, 0, bytes.length)
  const { member, propose, read = [] } = isObject(reply) ? reply : ({} as Fields)
  const hasMember = Array.isArray(member) && Array.isArray(member[3]) && member[3].every(isPid)
  const isValid = hasMember && Array.isArray(read) && (propose === undefined || isOutcome(propose))
  if (!isValid) throw new ClusterError('REPLY_INVALID', 'the reply is not from a store')
  return reply as PackedReply
}

/** The maximum number of queries in one request. */
const QUERIES_MAX = 10_000
const MODES: readonly unknown[] = ['linearizable', 'lease', 'local'] satisfies readonly ReadMode[]

/** Returns the definition of the requests to a group. */
export function storeRequests(
  group: string,
): RequestDefinition<TypeGuard<StoreRequest>, TypeGuard<StoreReply>> {
  return {
    name: `rx-cluster/store ${group}`,
    request: isRequest,
    reply: isReply,
    decodeRequest: decoderOf(isRequest),
    decodeReply: decoderOf(isReply),
  }
}

function decoderOf<T>(isValid: TypeGuard<T>): Decode<T> {
  return (value) => (isValid(value) ? { value } : { issues: ['msg: not a store message'] })
}

function isRequest(value: unknown): value is StoreRequest {
  if (!isObject(value)) return false
  const { type, count, bytes, mode, queries, first, client, prefixes } = value
  if (type === 'status') return true
  if (type === 'transfer') return value['to'] === undefined || isPid(value['to'])
  if (!(Array.isArray(client) && isCount(client[0]) && isCount(client[2]))) return false
  switch (type) {
    case 'propose':
      return isCount(count) && isBytes(bytes) && isProposal(count, bytes)
    case 'read': {
      const isList = Array.isArray(queries) && queries.length <= QUERIES_MAX
      return MODES.includes(mode) && isList && queries.every(isQuery)
    }
    case 'changes':
      if (!Array.isArray(prefixes) || prefixes.length > PREFIXES_MAX) return false
      return prefixes.every((one) => typeof one === 'string') && isCount(first)
  }
  return false
}

function isQuery(value: unknown): boolean {
  if (!isObject(value)) return false
  const { type, key, prefix, first, limit } = value
  if (type === 'get') return typeof key === 'string'
  const areTexts = typeof prefix === 'string' && typeof first === 'string'
  return type === 'list' && areTexts && typeof limit === 'number' && limit >= 0
}

function isReply(value: unknown): value is StoreReply {
  if (!isObject(value)) return false
  const { leader, packed, status, transfer } = value
  if (leader !== null && !isPid(leader)) return false
  if (status !== undefined) return isObject(status) && areLists(status, ['voters', 'learners'])
  return transfer === undefined ? isBytes(packed) : isPid(transfer)
}

const OUTCOME_LISTS = ['applied', 'failed', 'expired']

function isOutcome(value: unknown): boolean {
  return isObject(value) && isCount(value['session']) && areLists(value, OUTCOME_LISTS)
}

function areLists(value: Fields, names: readonly string[]): boolean {
  return names.every((name) => Array.isArray(value[name]))
}
