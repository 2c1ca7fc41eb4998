/** Internal support for taps, which are probes that are attached and detached while a node runs. */
import type { Probe } from './probe.ts'

/**
 * A place to attach a probe: the sending or receiving side of one channel. A channel keeps the same
 * two `TapPoint` objects for its whole life.
 */
export interface TapPoint {
  /** The channel's name, or undefined for the node's own inbox and outbox. */
  readonly channel: string | undefined
  /**
   * Attaches a probe in place of the previous tap, or detaches it. Without a tap, envelopes have no
   * overhead.
   */
  set(tap: Probe | undefined): void
}

/**
 * Creates the tap point of a dispatcher or an inbox. Its existing probe keeps working alongside the
 * tap.
 */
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
