/** A process that wakes from a long stall sees open connections that its peers may have ended. */
import type { StepContext } from '../../../common/model/step.ts'
import type { Link, LinkEffect } from './link-state.ts'
import { sendPing } from './timers.ts'

/** As for streams and topics. A transport ends a silent connection a second later. */
export const LONG_STALL_MS = 8_000

/** Returns whether the link has been silent for that long, because this process did not run. */
export function hasWoken(link: Link, nowMs: number): boolean {
  if (link.phase !== 'open' || nowMs - link.lastReceivedMs < LONG_STALL_MS) return false
  return nowMs - link.nextTickMs >= LONG_STALL_MS - link.tuning.idlePingMs
}

/** Holds all entries until the peer answers a PING that has left after the stall. */
export function confirm(link: Link, context: StepContext, effects: LinkEffect[]): void {
  if (link.phase !== 'open' || link.pingsAtStall === undefined) return
  link.skippedProbes ||= 1
  if (link.pingsAtStall === link.pingCount) sendPing(link, context, effects)
}
