/** The limits for the binaries of a message that travel as separate parts of a frame. */

/** A body of at least this many bytes is a separate part of its frame. */
export const SEPARATE_PART_BYTES = 32 * 1024

/** The most binaries of one message that its table can hold. */
export const BINARIES_MAX = 0xffff
