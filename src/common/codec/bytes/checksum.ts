/** The checksum of all files of a replica. It is passed in: the algorithm uses no package. */

/** Returns a checksum of 32 bits that continues `previous`, as `crc32` of `node:zlib` does. */
export type Checksum = (bytes: Uint8Array, previous: number) => number
