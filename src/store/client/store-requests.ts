/**
 * The requests of a store to the replicas of its group, from nodes that have none. Their form:
 *
 *     { request: 'rx-cluster/store orders', value: { type: 'read', mode: 'local', queries: […] } }
 */
import { type Fields, isCount, isObject } from '../../base/fields.ts'
import type { ChangeBatch, StoreAnswer, StoreQuery } from '../state/store-query.ts'
import type { BlockOutcome } from '../../replication/relayed-commands.ts'
import type { Decode } from '../../operators/internal/decode-with.ts'
import type { Pid } from '../../model/pid.ts'
import type { Proposal } from '../../consensus/raft/raft-state.ts'
import type { ReadMode } from './store-access.ts'
import type { RequestDefinition } from '../../operators/internal/request-definition.ts'
import type { Revision } from '../state/store-command.ts'
import type { Role } from '../../consensus/raft/raft-state.ts'
import type { TypeGuard } from '../../ports/schema.ts'
import { isPid } from '../../model/pid.ts'
import { isProposal } from '../../consensus/raft/packet.ts'

/** The state of one replica of a store. */
export interface MemberStatus {
  readonly role: Role
  readonly voters: readonly Pid[]
  readonly learners: readonly Pid[]
  /** Why it takes no part: its disk was damaged, or is not the one that the group knows. */
  readonly isRecovering: boolean
  readonly isExcluded: boolean
  /** The latest change that it has. */
  readonly revision: Revision
  /** Keys and values, in bytes. */
  readonly bytes: number
}

/** What a node asks a replica. */
export type StoreRequest =
  | ({ readonly type: 'propose' } & Proposal)
  | { readonly type: 'read'; readonly mode: ReadMode; readonly queries: readonly StoreQuery[] }
  | {
      readonly type: 'changes'
      readonly prefix: string
      readonly first: Revision
      /** The answer comes at once when there are no changes up to here. */
      readonly last?: Revision | undefined
    }
  | { readonly type: 'status' }
  /** Hands over to this replica, or to any. */
  | { readonly type: 'transfer'; readonly to?: Pid | undefined }

/** What a replica answers: of a request, the part with its type. */
export interface StoreReply {
  /** The leader that the replica follows. */
  readonly leader: Pid | null
  readonly propose?: BlockOutcome | undefined
  readonly read?: readonly StoreAnswer[] | undefined
  readonly changes?: ChangeBatch | undefined
  readonly status?: MemberStatus | undefined
  /** The pid of the new leader. */
  readonly transfer?: Pid | undefined
}

/** Queries of one request at most. */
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
  return (value) => (isValid(value) ? { value } : { issues: ['msg: not of a store'] })
}

function isRequest(value: unknown): value is StoreRequest {
  if (!isObject(value)) return false
  const { type, count, bytes, mode, queries, prefix, first, last } = value
  switch (type) {
    case 'propose':
      return isCount(count) && bytes instanceof Uint8Array && isProposal(count, bytes)
    case 'read': {
      const isList = Array.isArray(queries) && queries.length <= QUERIES_MAX
      return MODES.includes(mode) && isList && queries.every(isQuery)
    }
    case 'changes':
      return typeof prefix === 'string' && isCount(first) && (last === undefined || isCount(last))
    case 'status':
      return true
    case 'transfer':
      return value['to'] === undefined || isPid(value['to'])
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
  const { leader, propose, read, changes, status, transfer } = value
  if (leader !== null && !isPid(leader)) return false
  if (status !== undefined) return isObject(status) && areLists(status, ['voters', 'learners'])
  if (transfer !== undefined) return isPid(transfer)
  if (propose !== undefined) {
    return isObject(propose) && isCount(propose['session']) && areLists(propose, OUTCOME_LISTS)
  }
  if (read !== undefined) return Array.isArray(read) && read.every(isAnswer)
  return isObject(changes) && isCount(changes['next']) && areLists(changes, ['changes'])
}

const OUTCOME_LISTS = ['applied', 'failed', 'expired']

function isAnswer(value: unknown): boolean {
  return isObject(value) && isCount(value['revision']) && areLists(value, ['entries'])
}

function areLists(value: Fields, names: readonly string[]): boolean {
  return names.every((name) => Array.isArray(value[name]))
}
