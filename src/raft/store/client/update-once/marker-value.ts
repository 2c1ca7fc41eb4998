/**
 * The value of a marker of `updateOnce`: the hash of the call's fingerprint, or `true` without one.
 * Other releases compare these hashes, so their form must never change.
 */
import { createHash } from 'node:crypto'

/** Tells a hash from the values of markers that applications write themselves. */
const PREFIX = 'fp1:'
/** 96 bits rule out an accident, and every member holds each marker in memory. */
const HASH_BYTES = 12

/** Returns what the marker of a call holds. */
export function markerValueOf(fingerprint: string | undefined): string | true {
  if (fingerprint === undefined) return true
  // UTF-8 would make all lone surrogates equal.
  const hash = createHash('sha256').update(fingerprint, 'utf16le').digest()
  return PREFIX + hash.toString('base64url', 0, HASH_BYTES)
}

/** Returns whether both values have a fingerprint, and these differ. */
export function haveOtherFingerprints(own: string | true, found: unknown): boolean {
  return own !== true && typeof found === 'string' && found.startsWith(PREFIX) && found !== own
}
