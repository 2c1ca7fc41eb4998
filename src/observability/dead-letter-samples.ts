/** The time series of the dead letter counter. */
import type { DeadReason, Outcome } from '../common/model/dead-letter.ts'
import type { Stats } from '../common/model/stats.ts'

const NEVER_SENT: readonly Outcome[] = ['not-delivered']
/** Both outcomes. With `onRestart: 'resend'`, even a queued envelope may have been sent before. */
const EITHER: readonly Outcome[] = ['not-delivered', 'unknown']

const OUTCOMES: Readonly<Record<DeadReason, readonly Outcome[]>> = {
  invalid: NEVER_SENT,
  'unknown-pid': NEVER_SENT,
  self: NEVER_SENT,
  'not-encodable': NEVER_SENT,
  'too-large': EITHER,
  'too-complex': EITHER,
  'queue-full': EITHER,
  expired: EITHER,
  cancelled: EITHER,
  'peer-removed': EITHER,
  'peer-restarted': EITHER,
  'peer-timeout': EITHER,
  unsupported: EITHER,
  rejected: EITHER,
  closed: EITHER,
}

interface DeadLetterSample {
  readonly labels: { readonly reason: string; readonly outcome: Outcome }
  readonly value: number
}

/**
 * Returns every possible series, even at 0, because Prometheus sees no increase in a series' first
 * sample.
 */
export function deadLetterSamples({ deadLetters }: Stats): readonly DeadLetterSample[] {
  const zeros = Object.entries(OUTCOMES).flatMap(([reason, outcomes]) =>
    outcomes.map((outcome) => ({ reason, outcome, count: 0 })),
  )
  const samples = new Map<string, DeadLetterSample>()
  for (const { reason, outcome, count } of [...zeros, ...deadLetters]) {
    samples.set(`${reason} ${outcome}`, { labels: { reason, outcome }, value: count })
  }
  return [...samples.values()]
}
