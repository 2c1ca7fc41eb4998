/** The MessagePack extension types of messages. */

/** The extension type for `undefined`. Its payload is a single 0 byte, as in msgpackr. */
export const EXT_UNDEFINED = 0

/**
 * The extension type for a `bigint` in the safe-integer range. Its payload is an int64. A larger
 * `bigint` is written as a plain int64 or uint64, which decodes to `bigint` because it does not fit
 * in a `number`.
 */
export const EXT_BIGINT = 1

/** The extension type for an invalid `Date`. Its payload is a single 0 byte. */
export const EXT_INVALID_DATE = 2

/** The timestamp of the MessagePack specification. */
export const EXT_TIMESTAMP = -1
