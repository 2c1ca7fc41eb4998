/**
 * The greeting that opens a ZeroMQ connection (RFC 37 of ZeroMQ), which a relay sends on behalf of
 * libzmq.
 *
 * libzmq sends its greeting in three pieces, and waits for the peer between them in case that
 * speaks an older version. Behind a relay, each piece takes a turn of the event loop, which is long
 * in a busy process. A relay refuses older versions anyway, so it sends these constant bytes at
 * once.
 */

/** The length of a greeting: a signature, the version, the security mechanism and padding. */
const GREETING_BYTES = 64
const MINOR_VERSION = 1

/**
 * The part of the greeting that a caller sends at once: the signature and the major version. It
 * omits the security mechanism, because a listener with a different one would close before
 * announcing its own, and the caller could not explain the failure.
 */
export const CALLER_GREETING = Uint8Array.of(0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f, 3)

/** Returns what a listener sends at once, which is its whole greeting. */
export function listenerGreeting(mechanism: 'CURVE' | 'NULL'): Uint8Array {
  const fields = [CALLER_GREETING, Uint8Array.of(MINOR_VERSION), Buffer.from(mechanism)]
  return Buffer.concat(fields, GREETING_BYTES)
}
