/**
 * The log format of client sessions and commands, which ensures that a retried command is applied
 * only once (thesis, section 6.3).
 *
 *     session   u64 nonce
 *     command   u64 session | u64 number | u64 settled | the command
 *
 * A session begins with an entry of its own. Its id is the index of that entry plus the group's
 * random `founding` number, if there is one, so ids are unique whatever a client sends. The client
 * numbers its commands, and no longer waits for any command below `settled`. Numbers are
 * big-endian.
 */
import { getUint64, setUint64 } from './uint64.ts'
import type { Membership } from '../raft/membership.ts'
import type { Index } from '../raft/raft-log.ts'

/** The offset of the command's own bytes in the payload, after the header. */
export const COMMAND_OFFSET = 24

const NONCE_BYTES = 8

/** Identifies a command of a client. */
export interface CommandHeader {
  /** The id of the client's session. */
  readonly session: Index
  /** The command's sequence number in the session, from 1. */
  readonly number: number
  /** The client no longer waits for any command below this number. */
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

/** Decodes the header of the command at offset `start`. Returns undefined if it is invalid. */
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

/** Returns the id of the session that the entry at `index` opens. */
export function sessionAt(index: Index, { founding = 0 }: Pick<Membership, 'founding'>): Index {
  // Add the group's random number, so that a client of an earlier group cannot match a session of
  // this one.
  return index + founding
}

/**
 * Encodes the payload of the entry that opens a session. The client recognizes its own entry by the
 * nonce.
 */
export function encodeSession(nonce: number): Uint8Array {
  const payload = new Uint8Array(NONCE_BYTES)
  setUint64(new DataView(payload.buffer), 0, nonce)
  return payload
}

/** Returns the nonce of a session entry, or undefined if the payload is invalid. */
export function decodeSession(view: DataView, start: number, end: number): number | undefined {
  return end - start === NONCE_BYTES ? getUint64(view, start) : undefined
}
