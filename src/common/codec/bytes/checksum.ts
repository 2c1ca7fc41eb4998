/**
 * The type of the checksum for a replica's files. The function is injected, so that the consensus
 * code depends on no package.
 */

/**
 * Computes a 32-bit checksum incrementally, starting from `previous`, like `crc32` in `node:zlib`.
 */
export type Checksum = (bytes: Uint8Array, previous: number) => number
