/** Maps a `oneOf` key to the provider that owns it. */
import type { Pid } from '../../../../common/model/pid.ts'

/** Returns the owner of a key by rendezvous hashing. The formula is part of the protocol. */
export function ownerOfKey(key: string, pids: Iterable<Pid>): Pid | undefined {
  const hash = fnv1a(key)
  let best: Pid | undefined
  let bestScore = -1
  for (const pid of pids) {
    // `fmix32` is a bijection, so two pids never tie.
    const score = fmix32(hash ^ fmix32(pid))
    if (score < bestScore) continue
    best = pid
    bestScore = score
  }
  return best
}

/** Returns the unsigned 32-bit FNV-1a hash of a text in UTF-8. */
export function fnv1a(text: string): number {
  let hash = 0x811c9dc5
  // Skip UTF-8 encoding for ASCII text. It would change nothing, and take most of the time.
  const bytes = /^[ -~]*$/.test(text) ? text : Buffer.from(text).toString('latin1')
  for (let at = 0; at < bytes.length; at++)
    hash = Math.imul(hash ^ bytes.charCodeAt(at), 0x01000193)
  return hash >>> 0
}

/** The finalizer of MurmurHash3. */
function fmix32(value: number): number {
  const first = Math.imul(value ^ (value >>> 16), 0x85ebca6b)
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35)
  return (second ^ (second >>> 16)) >>> 0
}
