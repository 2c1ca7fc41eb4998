/** Computes rates, error ratios and percentiles from recent call reports. */
import type { CallReport, NodeStatus } from '../status/node-status.ts'
import { DURATION_BOUNDS_MS } from '../services/flow/call-meters.ts'
import type { Pid } from '../common/model/pid.ts'
import { sum } from './format.ts'

export type CallName = Pick<CallReport, 'side' | 'kind' | 'name'>

/** Call statistics for the last 10 s. Percentages and percentiles are null if no call has ended. */
export interface CallMeasures {
  readonly perSecond: number
  readonly failedPercent: number | null
  readonly p50Ms: number | null
  readonly p99Ms: number | null
  readonly running: number
  readonly waiting: number
}

/** One node's recent calls of one service, either as caller or as provider. */
export interface NodeCalls extends CallName {
  readonly pid: Pid
  readonly perSecond: number
  readonly running: number
  readonly waiting: number
  readonly ended: number
  readonly durationMs: number
  readonly durations: ReadonlyMap<number, number>
  readonly errors: ReadonlyMap<string, number>
  readonly lastError: string | undefined
  /**
   * How long calls have been running without any result. `waitingMs` is how long the queue of calls
   * has been non-empty.
   */
  readonly stuckMs: number
  readonly waitingMs: number
  /**
   * Whether, in the last two statuses, every concurrency slot was taken by an abandoned handler:
   * one that keeps running after its caller has left.
   */
  readonly isHung: boolean
}

export function keyOf({ side, kind, name }: CallName): string {
  return `${side} ${kind} ${name}`
}

/** @param statuses the recent statuses of a node, oldest first */
export function callsOf(pid: Pid, statuses: readonly NodeStatus[]): NodeCalls[] {
  const latest = statuses.at(-1)
  const seconds = Math.max(1, sum(statuses.map(({ periodMs = 0 }) => periodMs)) / 1_000)
  const byKey = new Map<string, (CallReport | undefined)[]>()
  const add = (report: CallReport, index: number): void => {
    const reports = byKey.get(keyOf(report)) ?? Array.from(statuses, () => undefined)
    reports[index] = report
    byKey.set(keyOf(report), reports)
  }
  for (const report of latest ? offeredBy(latest) : []) add(report, statuses.length - 1)
  for (const [index, { calls = [] }] of statuses.entries()) for (const one of calls) add(one, index)
  return [...byKey.values()].map((sparse) => {
    const reports = sparse.filter((one) => one !== undefined)
    const { side, kind, name } = reports[0] as CallReport
    const { running = 0, waiting = 0, stuckMs = 0, waitingMs = 0 } = sparse.at(-1) ?? {}
    const durations = totals(reports.flatMap((one) => one.durations))
    const ended = sum([...durations.values()])
    return {
      ...{ pid, side, kind, name, running, waiting, ended, durations },
      perSecond: ended / seconds,
      durationMs: sum(reports.map((one) => one.durationMs)),
      errors: totals(reports.flatMap((one) => one.errors)),
      lastError: reports.findLast((one) => one.lastError !== undefined)?.lastError,
      isHung: sparse.slice(-2).every((one) => one?.isHung),
      stuckMs,
      waitingMs,
    }
  })
}

/** Combines the calls of several nodes. */
export function measuresOf(all: readonly NodeCalls[]): CallMeasures {
  const total = (key: 'perSecond' | 'running' | 'waiting' | 'ended'): number =>
    sum(all.map((one) => one[key]))
  const durations = totals(all.flatMap((one) => [...one.durations]))
  const failed = sum(all.flatMap(({ errors }) => [...errors.values()]))
  const ended = total('ended')
  return {
    perSecond: total('perSecond'),
    running: total('running'),
    waiting: total('waiting'),
    failedPercent: ended === 0 ? null : (100 * failed) / ended,
    p50Ms: quantile(durations, 0.5 * ended),
    p99Ms: quantile(durations, 0.99 * ended),
  }
}

/** Adds up the counts of equal keys. */
export function totals<Key>(counts: readonly (readonly [Key, number])[]): Map<Key, number> {
  const all = new Map<Key, number>()
  for (const [key, count] of counts) all.set(key, (all.get(key) ?? 0) + count)
  return all
}

/** Estimates a quantile by interpolating within a histogram bucket, as Prometheus does. */
function quantile(durations: ReadonlyMap<number, number>, rank: number): number | null {
  let below = 0
  for (const [upperMs, count] of [...durations].sort(([a], [b]) => a - b)) {
    if (below + count >= rank) {
      const lowerMs = DURATION_BOUNDS_MS.findLast((ms) => ms < upperMs) ?? 0
      return upperMs === Infinity
        ? lowerMs
        : lowerMs + ((upperMs - lowerMs) * (rank - below)) / count
    }
    below += count
  }
  return null
}

/** Returns a placeholder report per handler, which covers idle handlers. */
function offeredBy({ services, calls }: NodeStatus): CallReport[] {
  return services.flatMap(([service, running]) => {
    const [, kind, name] = /^(request|stream|event) (.*)$/s.exec(service) ?? []
    if (name === undefined) return []
    const idle = { waiting: 0, durationMs: 0, durations: [], errors: [] }
    const side = 'provider'
    return { ...idle, side, kind: kind as CallName['kind'], name, running: calls ? 0 : running }
  })
}
