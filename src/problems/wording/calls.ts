/** The problem texts for a service's calls. */
import { type NodesText, duration, percent, plural, sum } from '../format.ts'
import type { Diagnosis, Wording } from '../problem.ts'
import type { NodeCalls } from '../recent-calls.ts'
import { type CallDetail, SLOW_MS, errorCodes, slowCount } from '../rules/calls.ts'

export function wordCalls({ pids, detail }: Diagnosis<CallDetail>, nodes: NodesText): Wording {
  const { cause, calls } = detail
  const { side, name } = calls[0] as NodeCalls
  const where = nodes(...pids)
  const total = (key: 'ended' | 'durationMs' | 'running' | 'waiting'): number =>
    sum(calls.map((one) => one[key]))
  const shareOf = (counts: number[]): string => percent((100 * sum(counts)) / total('ended'))
  switch (cause) {
    case 'failing': {
      const share = shareOf(calls.flatMap(({ errors }) => [...errors.values()]))
      const which = side === 'caller' ? `from ${where} to “${name}”` : `to “${name}” on ${where}`
      const text = `${share} of the calls ${which} are failing with ${errorsOf(calls)}`
      return { text, mark: side === 'caller' ? undefined : 'failing calls' }
    }
    case 'waiting': {
      const queued = `${total('waiting')} queued on ${where}`
      return { text: `Calls to “${name}” keep waiting for a free provider (${queued}).` }
    }
    case 'slow': {
      const text =
        `Calls to “${name}” are slow on ${where}: ${shareOf(calls.map(slowCount))} take longer ` +
        `than ${duration(SLOW_MS)}, and the mean is ${duration(total('durationMs') / total('ended'))}.`
      return { text, mark: 'slow calls' }
    }
    case 'stuck': {
      const time = duration(Math.min(...calls.map(({ stuckMs }) => stuckMs)))
      const running = `${plural(total('running'), 'call')} still running`
      const text = `No call to “${name}” has finished on ${where} for ${time} (${running}).`
      const next = calls.some(({ isHung }) => isHung)
        ? 'Handlers whose callers have left hold all slots: make them obey their signal, or set abandonAfterMs.'
        : 'Check what its handlers are waiting for.'
      return { text, next, mark: 'slow calls' }
    }
  }
}

/**
 * Lists the most frequent error codes, and one node's latest error message if that node allows
 * payloads.
 */
function errorsOf(all: readonly NodeCalls[]): string {
  const message = all.find(({ lastError }) => lastError !== undefined)?.lastError
  const names = errorCodes(all).slice(0, 3)
  return `${names.join(', ')}${message === undefined ? '.' : `: “${message}”`}`
}
