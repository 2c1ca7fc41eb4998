/** The limits that a node sets to its binding and its connections. */
import { CONTROL_FRAME_BYTES_MAX } from '../protocol/wire/frames.ts'
import type { Limits } from '../model/limits.ts'
import type { TransportOptions } from '../ports/transport.ts'
import { type HardeningSettings, hardeningOf } from '../model/hardening.ts'

/**
 * A part exceeds the message in it by headers, or by a batch of small messages beside it. Peers
 * keep to this number of `docs/wire.md`, which is also the size of the largest control frame.
 */
const FRAME_OVERHEAD_BYTES = 2 ** 20

/** Returns the limits of what callers send to a node. */
export function bindOptionsOf(
  config: HardeningSettings & Pick<Limits, 'maxMessageBytes'>,
): TransportOptions {
  const maxPartBytes = config.maxMessageBytes + FRAME_OVERHEAD_BYTES
  return { maxPartBytes, hardening: hardeningOf(config) }
}

/** Returns the limits of what listeners answer: control frames, and never a message. */
export function connectOptionsOf(config: HardeningSettings): TransportOptions {
  return { maxPartBytes: CONTROL_FRAME_BYTES_MAX, hardening: hardeningOf(config) }
}
