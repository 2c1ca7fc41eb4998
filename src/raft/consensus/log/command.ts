/**
 * Commands of clients in the log, so that one that is sent again is applied once (thesis, 6.3).
 *
 *     session   u64 nonce
 *     command   u64 session | u64 number | u64 settled | the command
 *
 * A session begins with an entry of its own, and is named by the index of that entry plus the
 * number of the founding, if the group has one: no two have the same name,
 * whatever a client sends. Its client numbers its commands, and has the results of
 * all below `settled`. Numbers are big-endian.
 */
import { getUint64, setUint64 } from './uint64.ts'
import type { Membership } from '../raft/membership.ts'
import type { Index } from '../raft/raft-log.ts'

/** Where the command itself begins in its payload. */
export const COMMAND_OFFSET = 24

const NONCE_BYTES = 8

/** Identifies a command of a client. */
export interface CommandHeader {
  /** The name of the session. */
  readonly session: Index
  /** Counts the commands of the session, from 1. */
  readonly number: number
  /** The client has the results of all commands below this number. */
  readonly settled: number
}

/** Writes the header into the first `COMMAND_OFFSET` bytes of a payload. */
export function encodeCommandHeader(
  payload: Uint8Array,
  { session, number, settled }: CommandHeader,
): void {
  const view = new DataView(payload.buffer, payload.byteOffset, COMMAND_OFFSET)
  setUint64(view, 0, session)
  setUint64(view, 8, number)
  setUint64(view, 16, settled)
}

/** Returns the header of the payload at `start` of a block; undefined where it is none. */
export function decodeCommand(
  view: DataView,
  start: number,
  end: number,
): CommandHeader | undefined {
  if (end - start < COMMAND_OFFSET) return undefined
  const session = getUint64(view, start)
  const number = getUint64(view, start + 8)
  const settled = getUint64(view, start + 16)
  if (session === undefined || number === undefined || settled === undefined) return undefined
  return { session, number, settled }
}

/** Returns the name of the session that the entry at `index` begins. */
export function sessionAt(index: Index, { founding = 0 }: Pick<Membership, 'founding'>): Index {
  // A client that has outlived its group must not find its session in the next one.
  return index + founding
}

/** Returns the payload of the entry that begins a session. Its client knows it by the nonce. */
export function encodeSession(nonce: number): Uint8Array {
  const payload = new Uint8Array(NONCE_BYTES)
  setUint64(new DataView(payload.buffer), 0, nonce)
  return payload
}

/** Returns the nonce of a session entry; undefined where it is none. */
export function decodeSession(view: DataView, start: number, end: number): number | undefined {
  return end - start === NONCE_BYTES ? getUint64(view, start) : undefined
}
