/**
 * Migrates a recording from format version 1 to version 2, which only renamed some fields and
 * values.
 */
import { withCurrentLimitNames } from '../config/renamed-limits.ts'
import { isRecord } from '../config/strict-object.ts'

type Line = Readonly<Record<string, unknown>>

const DEAD_REASONS = new Map<unknown, string>([
  ['peer-gone', 'peer-timeout'],
  ['withdrawn', 'cancelled'],
])

/**
 * Migrates the header line. Leaves malformed fields unchanged, so that validation reports them
 * later.
 */
export function migrateHeader(header: Line): Line {
  const { limits, peers } = header
  if (!isRecord(limits) || !Array.isArray(peers)) return header
  return {
    ...header,
    limits: withCurrentLimitNames(limits),
    peers: peers.map((peer: unknown) =>
      isRecord(peer) && peer['link'] === 'busy' ? { ...peer, link: 'unresponsive' } : peer,
    ),
  }
}

/** Migrates an event line. */
export function migrateEvent(event: Line): Line {
  if (event['state'] === 'busy') return { ...event, state: 'unresponsive' }
  const reason = DEAD_REASONS.get(event['reason'])
  return reason === undefined ? event : { ...event, reason }
}
