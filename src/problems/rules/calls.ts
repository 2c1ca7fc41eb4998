/** Finds the services whose calls fail, are slow, wait or never end. */
import { sum } from '../format.ts'
import type { Diagnosis } from '../problem.ts'
import { type NodeCalls, keyOf, totals } from '../recent-calls.ts'

const FAILED_SHARE = 0.05
/** A service is slow if this fraction of its calls takes longer than `SLOW_MS`. */
const SLOW_SHARE = 0.1
export const SLOW_MS = 1_000
/**
 * Calls count as stuck after waiting or running this long without a result. It exceeds a request's
 * default timeout.
 */
const STUCK_MS = 7_000

export interface CallDetail {
  readonly cause: 'failing' | 'waiting' | 'slow' | 'stuck'
  /** The calls of each node that has the problem. */
  readonly calls: readonly NodeCalls[]
}
type Found = Diagnosis<CallDetail>

/** How bad each cause is on one node. Any stuck call is worse than slow ones. */
const GRAVITIES: Readonly<Record<CallDetail['cause'], (calls: NodeCalls) => number>> = {
  failing: ({ errors }) => sum([...errors.values()]),
  waiting: ({ waiting }) => waiting,
  slow: (calls) => slowCount(calls) / calls.ended,
  stuck: ({ stuckMs }) => stuckMs,
}

/** Returns one problem per service and cause. */
export function diagnoseCalls(services: ReadonlyMap<string, readonly NodeCalls[]>): Found[] {
  return [...services].flatMap(([service, all]) => {
    const first = all[0] as NodeCalls
    const found = (cause: CallDetail['cause'], holds: (one: NodeCalls) => boolean): Found[] => {
      const calls = all.filter((one) => holds(one))
      if (calls.length === 0) return []
      const type = `calls-${cause === 'stuck' ? 'slow' : cause}`
      const tone = cause === 'failing' ? 'bad' : 'warn'
      const pids = calls.map(({ pid }) => pid)
      const why = cause === 'failing' ? errorCodes(calls)[0] : cause
      const fields = { subject: service, name: first.name, cause: why, service }
      const gravity = sum(calls.map(GRAVITIES[cause]))
      return [{ type, tone, pids, gravity, ...fields, detail: { cause, calls } }]
    }
    if (first.side === 'caller') {
      // Ignore `REMOTE_ERROR` if the provider reports failures, since its problem is more
      // informative.
      const providers = services.get(keyOf({ ...first, side: 'provider' }))
      const ignored = providers?.some((one) => fails(one)) ? 'REMOTE_ERROR' : undefined
      return [
        ...found('failing', (one) => fails(one, ignored)),
        ...found('waiting', (one) => one.waitingMs >= STUCK_MS && !fails(one, ignored)),
      ]
    }
    // Do not judge streams by duration: they last as long as their subscribers want.
    const isTimed = first.kind !== 'stream'
    const isStuck = (one: NodeCalls): boolean => one.stuckMs >= STUCK_MS && (isTimed || one.isHung)
    const isSlow = (one: NodeCalls): boolean =>
      isTimed && slowCount(one) >= Math.max(1, SLOW_SHARE * one.ended) && !isStuck(one)
    return [...found('failing', fails), ...found('slow', isSlow), ...found('stuck', isStuck)]
  })
}

function fails({ errors, ended }: NodeCalls, ignored?: string): boolean {
  const failed = sum([...errors].map(([code, count]) => (code === ignored ? 0 : count)))
  return failed > 0 && failed >= FAILED_SHARE * ended
}

/** Returns the codes of the failed calls, the most frequent first. */
export function errorCodes(calls: readonly NodeCalls[]): string[] {
  const counts = totals(calls.flatMap(({ errors }) => [...errors]))
  return [...counts].sort(([, a], [, b]) => b - a).map(([code]) => code)
}

export function slowCount({ durations }: NodeCalls): number {
  return sum([...durations].map(([upperMs, count]) => (upperMs > SLOW_MS ? count : 0)))
}
