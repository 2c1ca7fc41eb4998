/** The messages of a virtual connection; `docs/appendix/wire.md` describes them. */

/** The first byte. Its upper half is the version of this format. */
export const PACKET = {
  open: 0x11,
  opened: 0x12,
  data: 0x13,
  credit: 0x14,
  close: 0x15,
  refuse: 0x16,
} as const
/** The type, a 48-bit offset and a 32-bit backlog. */
export const HEAD_BYTES = 11
/** A larger message would hold up the other traffic of the connection. */
export const PIECE_BYTES_MAX = 256 * 1024
/** The directory needs messages of this size. */
export const PAYLOAD_BYTES_MIN = 16 * 1024

const NO_BODY = new Uint8Array(0)

/** A decoded packet. Its body is lent. */
export interface Packet {
  readonly type: number
  /** In `data`, where the body starts in the stream; in `credit`, up to where the peer may send. */
  readonly offset: number
  /** The bytes that wait at the sender. */
  readonly backlog: number
  readonly body: Buffer
}

/** Copies the body. */
export function encodePacket(
  type: number,
  body: Uint8Array = NO_BODY,
  offset = 0,
  backlog = 0,
): Uint8Array {
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + body.length)
  bytes[0] = type
  bytes.writeUIntBE(offset, 1, 6)
  bytes.writeUInt32BE(Math.min(backlog, 2 ** 32 - 1), 7)
  bytes.set(body, HEAD_BYTES)
  return bytes
}

/** Returns undefined for a foreign message. */
export function decodePacket(data: Uint8Array): Packet | undefined {
  const type = data[0] ?? 0
  if (data.length < HEAD_BYTES || type < PACKET.open || type > PACKET.refuse) return undefined
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.length)
  return {
    type,
    offset: bytes.readUIntBE(1, 6),
    backlog: bytes.readUInt32BE(7),
    body: bytes.subarray(HEAD_BYTES),
  }
}
