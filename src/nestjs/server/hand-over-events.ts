/**
 * Hands a closing server's waiting events over to other instances, because senders will not resend
 * them.
 */
import {
  EMPTY,
  Observable,
  concat,
  defer,
  expand,
  ignoreElements,
  mergeMap,
  onErrorResumeNextWith,
  range,
  repeat,
  timer,
} from 'rxjs'
import { isClusterError } from '../../common/model/cluster-error.ts'
import { defaultScheduler } from '../../common/runtime/system.ts'
import type { RouteWatch } from '../shared/route-watch.ts'
import { type Packet, parsePacket } from '../shared/service.ts'
import type { EventQueues, Leave } from './event-queues.ts'

const IN_FLIGHT_MAX = 256
const PAUSE_MS = 100
/** A request that any instance answers, since no handler has its pattern. */
const PROBE = JSON.stringify({ pattern: 'rx-cluster/probe' } satisfies Packet)

/**
 * Waits until another instance answers, and then sends it the events that still wait. Until then
 * they stay queued, so a service's only instance handles them itself.
 *
 * @param leave returns whether another instance could handle an event
 * @param send calls another instance
 * @param onFailed receives the error of an event that may or may not have arrived
 * @returns an Observable that keeps trying until it is unsubscribed
 */
export function handOverEvents(
  queues: EventQueues,
  leave: (text: string) => Leave,
  send: (text: string) => Observable<unknown>,
  onFailed: (error: unknown) => void,
): Observable<never> {
  /** Hands over one event, and emits if that succeeded. */
  const one = new Observable<void>((subscriber) => {
    const lent = queues.lend(leave)
    if (lent === undefined) return subscriber.complete()
    const [{ text, confirm }, settle] = lent
    let isRefused = false
    subscriber.add(() => settle(!isRefused))
    return send(text).subscribe({
      complete: () => {
        confirm?.()
        subscriber.next()
        subscriber.complete()
      },
      error: (error: unknown) => {
        isRefused = isClusterError(error, 'NOT_SERVED') || isClusterError(error, 'OVERLOADED')
        if (!isRefused) onFailed(error)
        subscriber.complete()
      },
    })
  })
  const all = range(0, IN_FLIGHT_MAX).pipe(mergeMap(() => one.pipe(expand(() => one))))
  // Ignore a failed probe: the events are still queued here.
  const attempt = concat(send(PROBE), all).pipe(onErrorResumeNextWith(), ignoreElements())
  const pause = (): Observable<unknown> => timer(PAUSE_MS, defaultScheduler)
  return defer(() => (queues.size.value === 0 ? EMPTY : attempt)).pipe(repeat({ delay: pause }))
}

/**
 * Returns whether an event may be handed over to another instance. An event that was routed by its
 * pattern must stay here while some instance lacks that pattern, as during a deploy. An event for a
 * queue needs another member of it, and the other instances refuse it.
 */
export function leaveOf(watch: RouteWatch, service: string, text: string): Leave {
  const { pattern, subject, queue } = parsePacket(text) as Packet
  if (subject === undefined && queue === undefined) return 'now'
  watch.follow()
  const { current } = watch
  if (current === undefined) return 'later'
  if (queue !== undefined) return current.ownersOf(service, queue) ? 'now' : 'stays'
  return current.lacking(service, pattern) ? 'later' : 'now'
}
