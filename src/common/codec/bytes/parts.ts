/** Limits for a message's binary data that is sent in separate parts of a frame. */

/**
 * A message body or a transferred binary of at least this size is sent as a separate part of its
 * frame.
 */
export const SEPARATE_PART_BYTES = 32 * 1024

/** The most separate binaries that one message can list in its table of binaries. */
export const BINARIES_MAX = 0xffff
