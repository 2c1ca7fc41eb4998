/** Makes glibc and V8 reclaim the short-lived buffers of large messages cheaply. */

/** glibc returns freed blocks of this size to the kernel, so that each new one page-faults. */
const MMAP_THRESHOLD_BYTES = 128 * 1024
/** Below the largest threshold of glibc, 32 MiB. */
const RAISED_THRESHOLD_BYTES = 24 * 1024 * 1024
/** Smaller messages come with enough objects of their own. */
const PACED_BYTES_MIN = 32 * 1024
/** With a half, full collections return; more than one costs more than it saves. */
const FILLER_PER_BYTE = 0.75
/** Small enough for the young generation. */
const FILLER_BYTES = 64 * 1024
const ELEMENT_BYTES = 8

let isRaised = false
let owedBytes = 0
/** Keeps the compiler from removing the allocation. */
const latest: { filler?: unknown[] } = {}

/** Notes that this process sends or receives a buffer of `bytes`, which will soon be garbage. */
export function noteLargeBuffer(bytes: number): void {
  if (bytes >= MMAP_THRESHOLD_BYTES) keepFreedMemory()
  if (bytes >= PACED_BYTES_MIN) hastenScavenge(bytes)
}

/**
 * glibc maps blocks of 128 KiB and more separately, until it frees one: then its threshold rises to
 * the size of that block (mallopt(3), M_MMAP_THRESHOLD, "dynamic"). Without this, every large
 * message faults in fresh pages, which costs three times as much as filling them. The block below
 * is never touched, so it takes no memory before the garbage collector frees it. Other allocators
 * are not affected.
 */
function keepFreedMemory(): void {
  if (isRaised) return
  isRaised = true
  void new ArrayBuffer(RAISED_THRESHOLD_BYTES)
}

/**
 * Buffers lie outside the heap, so they do not fill the young generation, but V8 counts them
 * against the limit of the old one. It would mark the whole heap every few dozen megabytes. Young
 * garbage in proportion lets a scavenge free them first, for about 50 µs per MiB.
 */
function hastenScavenge(bytes: number): void {
  for (owedBytes += bytes * FILLER_PER_BYTE; owedBytes >= FILLER_BYTES; owedBytes -= FILLER_BYTES) {
    // oxlint-disable-next-line unicorn/no-new-array -- Array.from would set every element
    latest.filler = new Array<unknown>(FILLER_BYTES / ELEMENT_BYTES)
  }
}
