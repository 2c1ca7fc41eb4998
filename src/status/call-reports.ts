/** Reports a node's call statistics since its previous status. */
import type { CallMeter, CallMeters } from '../services/flow/call-meters.ts'
import type { Flow } from '../services/flow/flow.ts'
import type { CallStats } from '../common/model/stats.ts'
import type { CallReport } from './node-status.ts'

/**
 * Computes the differences between snapshots of the call meters. Calls that ended before its
 * creation are omitted.
 */
export class CallReports {
  readonly #meters: CallMeters
  readonly #allowsPayloads: boolean
  readonly #before: Map<CallMeter, CallStats>

  constructor(meters: CallMeters, allowsPayloads: boolean) {
    this.#meters = meters
    this.#allowsPayloads = allowsPayloads
    this.#before = new Map(meters.list.map((meter) => [meter, meter.stats()]))
  }

  /** Returns a report per service, omitting those without calls since the previous report. */
  next(hung: ReadonlyMap<CallMeter, boolean>): CallReport[] {
    return this.#meters.list.flatMap((meter) => {
      const [before, now] = [this.#before.get(meter), meter.stats()]
      this.#before.set(meter, now)
      const { side, kind, name, running, waiting } = now
      const durations = increases(before?.durations, now.durations)
      if (durations.length + running + waiting === 0) return []
      const errors = increases(before?.errors, now.errors).filter(
        ([code]) => !this.#meters.expected.has(code),
      )
      const durationMs = now.durationMs - (before?.durationMs ?? 0)
      const isShown = this.#allowsPayloads && errors.length > 0
      const lastError = isShown ? meter.lastError?.toWellFormed() : undefined
      const present = { running, waiting, ...meter.delays(), isHung: hung.get(meter) }
      return { side, kind, name, ...present, durationMs, durations, errors, lastError }
    })
  }
}

/**
 * Maps each provider with limited concurrency to whether all its slots are taken by abandoned
 * handlers, which keep running after their callers have left.
 */
export function hungProviders(flow: Flow | undefined): Map<CallMeter, boolean> {
  const hung = new Map<CallMeter, boolean>()
  for (const { meter, slots } of flow?.providers.services ?? []) {
    if (meter === undefined || slots.concurrency === Infinity) continue
    hung.set(meter, (slots.abandoned ?? 0) >= slots.concurrency)
  }
  return hung
}

function increases<Key>(
  before: ReadonlyMap<Key, number> | undefined,
  now: ReadonlyMap<Key, number>,
): [Key, number][] {
  return [...now]
    .map(([key, count]): [Key, number] => [key, count - (before?.get(key) ?? 0)])
    .filter(([, increase]) => increase > 0)
}
