/** Taps: probes that come and go while a node runs. Not part of the API. */
import type { Probe } from './probe.ts'

/** One direction of one channel. Each pipeline keeps its two objects for life. */
export interface TapPoint {
  /** Undefined for the node's own inbox and outbox. */
  readonly channel: string | undefined
  /** Replaces the tap. A point without a tap adds no cost to an envelope. */
  set(tap: Probe | undefined): void
}

/** Returns a tap point that keeps the present probe of a dispatcher or an inbox working. */
export function tapPointOf(
  part: { probe: Probe | undefined },
  channel: string | undefined,
): TapPoint {
  const { probe } = part
  return { channel, set: (tap) => (part.probe = probe && tap ? both(probe, tap) : (probe ?? tap)) }
}

function both(...probes: readonly [Probe, Probe]): Probe {
  return {
    sent: (...args) => probes.forEach((probe) => probe.sent(...args)),
    dead: (...args) => probes.forEach((probe) => probe.dead(...args)),
    unsent: (...args) => probes.forEach((probe) => probe.unsent?.(...args)),
    received: (...args) => probes.forEach((probe) => probe.received(...args)),
  }
}
