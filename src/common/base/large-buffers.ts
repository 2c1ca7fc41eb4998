/** Makes glibc and V8 reclaim the short-lived buffers of large messages cheaply. */

/**
 * glibc's default mmap threshold. Freed blocks of this size or more go back to the kernel, so each
 * new block causes page faults.
 */
const MMAP_THRESHOLD_BYTES = 128 * 1024
/**
 * The mmap threshold that `keepFreedMemory` raises glibc to. It must be below glibc's maximum of 32
 * MiB.
 */
const RAISED_THRESHOLD_BYTES = 24 * 1024 * 1024
/**
 * The smallest buffer that needs filler garbage to trigger a minor GC. Smaller messages allocate
 * enough objects themselves.
 */
const PACED_BYTES_MIN = 32 * 1024
/**
 * Bytes of filler garbage to allocate per buffer byte. At 0.5, full collections still occur, and
 * above 1 the filler costs more than it saves.
 */
const FILLER_PER_BYTE = 0.75
/** The size of one filler array, which is small enough to be allocated in V8's young generation. */
const FILLER_BYTES = 64 * 1024
const ELEMENT_BYTES = 8

let isRaised = false
let owedBytes = 0
/** Holds the latest filler array, so that the compiler cannot optimize its allocation away. */
const latest: { filler?: unknown[] } = {}

/**
 * Tunes memory management for a short-lived buffer of this size that the process sends or receives.
 */
export function noteLargeBuffer(bytes: number): void {
  if (bytes >= MMAP_THRESHOLD_BYTES) keepFreedMemory()
  if (bytes >= PACED_BYTES_MIN) hastenScavenge(bytes)
}

/**
 * Raises glibc's mmap threshold, so that freed buffers are reused. Otherwise every large message
 * causes page faults, which cost three times as much as filling the pages.
 *
 * glibc maps each block of 128 KiB or more separately. When such a block is freed, the threshold
 * rises to its size (see the dynamic `M_MMAP_THRESHOLD` in mallopt(3)). The block below is never
 * touched, so it uses no memory before the garbage collector frees it. Other allocators are not
 * affected.
 */
function keepFreedMemory(): void {
  if (isRaised) return
  isRaised = true
  void new ArrayBuffer(RAISED_THRESHOLD_BYTES)
}

/**
 * Allocates short-lived garbage in proportion to `bytes`, so that a cheap minor GC (scavenge) frees
 * the buffers. This costs about 50 µs per MiB. Buffers are off-heap, so they never fill the young
 * generation, but they count towards the old generation's limit. V8 would therefore run a full GC
 * every few dozen megabytes.
 */
function hastenScavenge(bytes: number): void {
  for (owedBytes += bytes * FILLER_PER_BYTE; owedBytes >= FILLER_BYTES; owedBytes -= FILLER_BYTES) {
    // oxlint-disable-next-line unicorn/no-new-array -- Array.from would set every element
    latest.filler = new Array<unknown>(FILLER_BYTES / ELEMENT_BYTES)
  }
}
