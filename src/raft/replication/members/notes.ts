/**
 * Notes: messages between replicas that are not part of Raft. A lost note usually only causes a
 * delay.
 */
import { isBytes } from '../../../common/base/built-ins.ts'
import { isCount, isObject } from '../../../common/base/fields.ts'
import type { Index } from '../../consensus/raft/raft-log.ts'

/** A message between replicas that is not part of Raft. */
export type Note =
  /** From the leader: the receiver is not a member as of this committed entry. */
  | { readonly type: 'removed'; readonly index: Index }
  /** From the leader: asks for the digest of the state at this entry. */
  | { readonly type: 'check'; readonly id: number; readonly index: Index }
  | { readonly type: 'digest'; readonly id: number; readonly index: Index; readonly digest: string }
  /**
   * `apply` threw for the commands at these entries. A reply lists an entry for which it did not
   * throw on the replier.
   */
  | { readonly type: 'threw'; readonly indexes: readonly Index[]; readonly isReply: boolean }
  /**
   * Requests bytes of the snapshot `id`. If the receiver does not have that snapshot, requests the
   * start of one that includes the entry `index`.
   */
  | { readonly type: 'fetch'; readonly id: number; readonly index: Index; readonly offset: number }
  /** The snapshot that was asked for is being written. */
  | { readonly type: 'wait' }
  /** Bytes of a snapshot whose last entry is `index`. */
  | {
      readonly type: 'chunk'
      readonly id: number
      readonly index: Index
      readonly offset: number
      readonly size: number
      readonly bytes: Uint8Array
    }

/** The note of one type. */
export type NoteOf<Type extends Note['type']> = Extract<Note, { readonly type: Type }>

/** Returns whether a value is a valid note. */
export function isNote(value: unknown): value is Note {
  if (!isObject(value)) return false
  const { type, id, index, offset, size, bytes, digest, indexes, isReply } = value
  switch (type) {
    case 'removed':
      return isCount(index)
    case 'check':
      return [id, index].every(isCount)
    case 'digest':
      return [id, index].every(isCount) && typeof digest === 'string'
    case 'threw':
      return Array.isArray(indexes) && indexes.every(isCount) && typeof isReply === 'boolean'
    case 'fetch':
      return [id, index, offset].every(isCount)
    case 'chunk':
      return [id, index, offset, size].every(isCount) && isBytes(bytes)
    default:
      return type === 'wait'
  }
}
