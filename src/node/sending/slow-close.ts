/** Warns when a node is slow to close, and lists what it is waiting for. */
import type { Unsubscribable } from 'rxjs'
import { describeLink } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { Environment } from '../../common/ports/environment.ts'
import type { Dispatcher } from './dispatcher.ts'

const SLOW_MS = 1_000
const NAMED_MAX = 5

/** A node's main pipeline, and the pipelines of its open channels. */
interface Pipelines {
  readonly main: { readonly dispatcher: Dispatcher }
  readonly open: ReadonlyMap<string, { readonly dispatcher: Dispatcher }>
}

/**
 * Schedules the warning for one second from now, unless `timeoutMs` ends by then. Unsubscribe to
 * cancel it.
 */
export function warnOfSlowClose(
  environment: Environment,
  timeoutMs: number,
  { main, open }: Pipelines,
  work: { readonly awaited: readonly string[] },
): Unsubscribable {
  return environment.scheduler.schedule(() => {
    if (timeoutMs <= SLOW_MS) return
    const running = work.awaited
    const more = running.length - NAMED_MAX
    const named = [...running.slice(0, NAMED_MAX), ...(more > 0 ? [`${more} more like these`] : [])]
    const peers = describePeers([main, ...open.values()].map(({ dispatcher }) => dispatcher))
    const awaited = [...named, ...peers].join('; ') || 'its calls, streams and replicas to end'
    const limit = `up to ${timeoutMs / 1_000} s (closeTimeoutMs)`
    environment.warn?.(
      `node ${main.dispatcher.pid} is closing, and will wait ${limit} for ${awaited}`,
    )
  }, SLOW_MS)
}

function describePeers(dispatchers: readonly Dispatcher[]): string[] {
  const peers = new Map<Pid, { readonly count: number; readonly link: string }>()
  for (const dispatcher of dispatchers) {
    for (const { pid, inFlight, link } of dispatcher.undrained) {
      const known = peers.get(pid) ?? {
        count: 0,
        link: describeLink(dispatcher.linkTo(pid) ?? link),
      }
      peers.set(pid, { ...known, count: known.count + inFlight })
    }
  }
  const named = [...peers].slice(0, NAMED_MAX).map(([pid, { count, link }]) => {
    const envelopes = count === 1 ? '1 envelope' : `${count} envelopes`
    return `peer ${pid}, which is ${link}, to accept ${envelopes}`
  })
  const others = peers.size - named.length
  const more = `and ${others} more ${others === 1 ? 'peer' : 'peers'}`
  return [...named, ...(others > 0 ? [more] : [])]
}
