/**
 * Detects that this process has woken from a long stall, after which its peers may have closed
 * connections that still look open.
 */
import type { StepContext } from '../../../common/model/step.ts'
import type { Link, LinkEffect } from './link-state.ts'
import { sendPing } from './timers.ts'

/**
 * The shortest stall that counts as long, as for streams and topics. Transports close a silent
 * connection one second later.
 */
export const LONG_STALL_MS = 8_000

/**
 * Returns whether the link has been silent for `LONG_STALL_MS` because this process was not
 * running.
 */
export function hasWoken(link: Link, nowMs: number): boolean {
  if (link.phase !== 'open' || nowMs - link.lastReceivedMs < LONG_STALL_MS) return false
  return nowMs - link.nextTickMs >= LONG_STALL_MS - link.tuning.idlePingMs
}

/**
 * After a long stall, holds back all entries until the peer answers a PING sent after the stall.
 */
export function confirm(link: Link, context: StepContext, effects: LinkEffect[]): void {
  if (link.phase !== 'open' || link.pingsAtStall === undefined) return
  link.skippedProbes ||= 1
  if (link.pingsAtStall === link.pingCount) sendPing(link, context, effects)
}
