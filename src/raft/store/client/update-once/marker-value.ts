/**
 * The value of a marker, the key that records that an `updateOnce` request was applied. It is the
 * hash of the call's fingerprint, or `true` if there is none. Other releases compare these hashes,
 * so their format must never change.
 */
import { createHash } from 'node:crypto'

/** The start of every marker's key. */
export const MARKER_PREFIX = 'done/'

/** Distinguishes a hash from the values in markers that applications write themselves. */
const PREFIX = 'fp1:'
/**
 * 96 bits rule out accidental collisions. A longer hash would waste memory, because every member
 * holds every marker.
 */
const HASH_BYTES = 12

/** Returns the value to store in a call's marker. */
export function markerValueOf(fingerprint: string | undefined): string | true {
  if (fingerprint === undefined) return true
  // Hash as UTF-16, because UTF-8 would make all lone surrogates equal.
  const hash = createHash('sha256').update(fingerprint, 'utf16le').digest()
  return PREFIX + hash.toString('base64url', 0, HASH_BYTES)
}

/** Returns whether both marker values hold a fingerprint, and the fingerprints differ. */
export function haveOtherFingerprints(own: string | true, found: unknown): boolean {
  return own !== true && typeof found === 'string' && found.startsWith(PREFIX) && found !== own
}
