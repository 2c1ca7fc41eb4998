/** The packet format of a virtual connection over NATS. See `docs/appendix/wire.md`. */

/**
 * The packet types, which are the first byte of a packet. The upper four bits are the format's
 * version.
 */
export const PACKET = {
  open: 0x11,
  opened: 0x12,
  data: 0x13,
  credit: 0x14,
  close: 0x15,
  refuse: 0x16,
} as const
/** The size of a packet header: the type byte, a 48-bit offset and a 32-bit backlog. */
export const HEAD_BYTES = 11
/** The largest NATS message to send. A larger one would delay the connection's other traffic. */
export const PIECE_BYTES_MAX = 256 * 1024
/**
 * The smallest `max_payload` that the server may have, because the service directory needs room for
 * messages of this size.
 */
export const PAYLOAD_BYTES_MIN = 16 * 1024

const NO_BODY = new Uint8Array(0)

/** A decoded packet. Its `body` is a view of the NATS message, not a copy. */
export interface Packet {
  readonly type: number
  /**
   * In a `data` packet, the stream offset of the body. In a `credit` packet, the offset up to which
   * the peer may send.
   */
  readonly offset: number
  /** The number of bytes that are still queued at the sender. */
  readonly backlog: number
  readonly body: Buffer
}

/** Encodes a packet into a new buffer. */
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

/** Decodes a packet, or returns undefined if the message is not one. */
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
