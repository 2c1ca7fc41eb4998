/** Finds the services whose calls fail, are slow, wait or never end. */
import { duration, nodesText, percent, plural, sum } from './format.ts'
import { type NodeCalls, keyOf, totals } from './recent-calls.ts'
import type { Problem } from './view.ts'

const FAILED_SHARE = 0.05
/** A service is slow if this share of its calls takes longer than `SLOW_MS`. */
const SLOW_SHARE = 0.1
const SLOW_MS = 1_000
/** Calls that run or wait through this many statuses, with none ending, are worth a sentence. */
const STUCK_STATUSES = 8

/** Returns one sentence for each service and kind of problem. */
export function callProblems(services: ReadonlyMap<string, readonly NodeCalls[]>): Problem[] {
  return [...services].flatMap(([service, all]) => {
    const first = all[0] as NodeCalls
    const { side, kind, name } = first
    const found = (
      tone: Problem['tone'],
      mark: string,
      some: readonly NodeCalls[],
      text: (where: string) => string,
    ): Problem[] => {
      const pids = some.map(({ pid }) => pid)
      if (pids.length === 0) return []
      return [
        {
          type: mark.replace(/^(\w+)( calls)?$/, 'calls-$1'),
          about: service,
          tone,
          pids,
          service,
          mark: side === 'provider' ? mark : undefined,
          text: text(nodesText(pids)),
        },
      ]
    }
    if (side === 'caller') {
      // The provider's sentence says more than `REMOTE_ERROR`.
      const isExplained = services
        .get(keyOf({ ...first, side: 'provider' }))
        ?.some((one) => fails(one))
      const failing = all.filter((one) => fails(one, isExplained ? 'REMOTE_ERROR' : undefined))
      const waiting = all.filter(
        (one) => one.waitingFor >= STUCK_STATUSES && !failing.includes(one),
      )
      return [
        ...found(
          'bad',
          'failing',
          failing,
          (from) =>
            `${shareOf(failing)} of the calls from ${from} to “${name}” are failing${causeOf(failing)}`,
        ),
        ...found(
          'warn',
          'waiting',
          waiting,
          (on) =>
            `Calls to “${name}” keep waiting for a free provider ` +
            `(${total(waiting, 'waiting')} queued on ${on}).`,
        ),
      ]
    }
    const failing = all.filter((one) => fails(one))
    // A stream lasts as long as its subscriber wants.
    const timed = kind === 'stream' ? [] : all
    const slow = timed.filter(
      (one) => slowCount(one) > 0 && slowCount(one) >= SLOW_SHARE * one.ended,
    )
    const stuck = timed.filter(
      ({ ended, runningFor }) => ended === 0 && runningFor >= STUCK_STATUSES,
    )
    const slowShare = percent((100 * sum(slow.map(slowCount))) / total(slow, 'ended'))
    const meanMs = total(slow, 'durationMs') / total(slow, 'ended')
    return [
      ...found(
        'bad',
        'failing calls',
        failing,
        (on) =>
          `${shareOf(failing)} of the calls to “${name}” on ${on} are failing${causeOf(failing)}`,
      ),
      ...found(
        'warn',
        'slow calls',
        slow,
        (on) =>
          `Calls to “${name}” are slow on ${on}: ${slowShare} take longer than ` +
          `${duration(SLOW_MS)}, and the mean is ${duration(meanMs)}.`,
      ),
      ...found(
        'warn',
        'slow calls',
        stuck,
        (on) =>
          `No call to “${name}” has finished on ${on} for over ${STUCK_STATUSES - 1} s ` +
          `(${plural(total(stuck, 'running'), 'call')} still running).`,
      ),
    ]
  })
}

function fails({ errors, ended }: NodeCalls, ignored?: string): boolean {
  const failed = sum([...errors].map(([code, count]) => (code === ignored ? 0 : count)))
  return failed > 0 && failed >= FAILED_SHARE * ended
}

function slowCount({ durations }: NodeCalls): number {
  return sum([...durations].map(([upperMs, count]) => (upperMs > SLOW_MS ? count : 0)))
}

function shareOf(all: readonly NodeCalls[]): string {
  return percent(
    (100 * sum(all.flatMap(({ errors }) => [...errors.values()]))) / total(all, 'ended'),
  )
}

/** Names the most frequent codes, and the latest message if a node has revealed one. */
function causeOf(all: readonly NodeCalls[]): string {
  const codes = [...totals(all.flatMap(({ errors }) => [...errors]))].sort(([, a], [, b]) => b - a)
  const message = all.find(({ lastError }) => lastError !== undefined)?.lastError
  const names = codes.slice(0, 3).map(([code]) => code)
  return ` with ${names.join(', ')}${message === undefined ? '.' : `: “${message}”`}`
}

function total(
  all: readonly NodeCalls[],
  key: 'ended' | 'durationMs' | 'running' | 'waiting',
): number {
  return sum(all.map((one) => one[key]))
}
