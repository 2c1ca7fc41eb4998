/**
 * The encoding of log entries, which is the same in memory, in messages and in files:
 *
 *     per entry: u32 length of the payload | u8 kind | payload
 *
 * Numbers are big-endian.
 */

/** The kinds of log entries. */
export const ENTRY_KIND = {
  /**
   * A new leader's no-op entry. Committing it commits the entries of earlier terms (thesis, section
   * 3.6.2).
   */
  empty: 0,
  /** A command of the state machine. */
  command: 1,
  /** A new membership, the only entry of its block: see `membership-bytes.ts`. */
  membership: 2,
  /** Opens a client session: see `command.ts`. */
  session: 3,
} as const

/** The kind of an entry. */
export type EntryKind = (typeof ENTRY_KIND)[keyof typeof ENTRY_KIND]

/** An entry without its position. */
export interface LogEntry {
  readonly kind: EntryKind
  readonly payload: Uint8Array
}

const HEADER_BYTES = 5

/** Encodes entries in order. */
export function encodeEntries(entries: readonly LogEntry[]): Uint8Array {
  const size = entries.reduce((sum, { payload }) => sum + HEADER_BYTES + payload.length, 0)
  const bytes = new Uint8Array(size)
  const view = new DataView(bytes.buffer)
  let offset = 0
  for (const { kind, payload } of entries) {
    view.setUint32(offset, payload.length)
    view.setUint8(offset + 4, kind)
    bytes.set(payload, offset + HEADER_BYTES)
    offset += HEADER_BYTES + payload.length
  }
  return bytes
}

/**
 * Walks the entries in `bytes` and returns their number. Returns undefined if the lengths do not
 * add up, or a kind is unknown.
 * @param visit called with the kind of each entry and the byte range of its payload
 */
export function visitEntries(
  bytes: Uint8Array,
  visit?: (kind: EntryKind, start: number, end: number) => void,
): number | undefined {
  let count = 0
  for (let offset = 0; offset < bytes.length; count++) {
    const start = offset + HEADER_BYTES
    if (start > bytes.length) return undefined
    const end = start + readLength(bytes, offset)
    const kind = bytes[offset + 4] as number
    if (end > bytes.length || !isEntryKind(kind)) return undefined
    visit?.(kind, start, end)
    offset = end
  }
  return count
}

/**
 * Reads a big-endian u32 by hand, because creating a `DataView` would take longer than walking a
 * small block.
 */
function readLength(bytes: Uint8Array, offset: number): number {
  let length = 0
  for (let at = offset; at < offset + 4; at++) length = length * 256 + (bytes[at] as number)
  return length
}

function isEntryKind(kind: number): kind is EntryKind {
  return kind <= ENTRY_KIND.session
}
