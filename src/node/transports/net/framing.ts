/**
 * Frames on a byte stream. Each part follows a big-endian 32-bit header: its length, plus `MORE`
 * unless it ends its frame.
 */

/** The ALPN protocol name that identifies this framing in the TLS handshake. */
export const ALPN_PROTOCOL = 'rx-cluster/1'
export const HEADER_BYTES = 4
export const MORE = 2 ** 31
/** A special header with no part, which serves as a keep-alive on an idle connection. */
export const HEARTBEAT = 2 ** 32 - 1
