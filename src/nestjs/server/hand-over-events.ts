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
  finalize,
  ignoreElements,
  mergeMap,
  onErrorResumeNextWith,
  range,
  repeat,
  timer,
} from 'rxjs'
import { isClusterError } from '../../common/model/cluster-error.ts'
import { defaultScheduler } from '../../common/runtime/system.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { flowOf } from '../../services/flow/flow.ts'
import { oneOf } from '../../services/flow/one-of.ts'
import type { CallPolicy } from '../../services/flow/streams/calling/call-setup.ts'
import { GRACE_MS } from '../../services/flow/tuning.ts'
import { RouteWatch } from '../shared/route-watch.ts'
import type { Routes } from '../shared/routes.ts'
import {
  type Packet,
  type Timing,
  callSetup,
  defineService,
  failAtOtherQueue,
  parsePacket,
} from '../shared/service.ts'
import type { EventQueues, Leave } from './event-queues.ts'

const IN_FLIGHT_MAX = 256
const PAUSE_MS = 100
const TIMING: Timing = { timeoutMs: 5_000, graceMs: GRACE_MS }
/** A request that any instance answers, since no handler has its pattern. */
const PROBE = JSON.stringify({ pattern: 'rx-cluster/probe' } satisfies Packet)

/**
 * Waits until another instance answers, and then sends it the events that still wait. Until then
 * they stay queued, so a service's only instance handles them itself.
 *
 * @param onFailed receives the error of an event that may or may not have arrived
 * @returns an Observable that keeps trying until it is unsubscribed
 */
export function handOverEvents(
  node: ClusterNode,
  service: string,
  queues: EventQueues,
  onFailed: (error: unknown) => void,
): Observable<never> {
  const watch = new RouteWatch(node)
  const send = senderOf(node, service, watch)
  const leave = (text: string): Leave => leaveOf(watch, service, text)
  /** Hands over one event, and emits if that succeeded. */
  const one = new Observable<void>((subscriber) => {
    const lent = queues.lend(leave)
    if (lent === undefined) return subscriber.complete()
    const [{ text, confirm }, settle] = lent
    let isRefused = false
    subscriber.add(() => settle(!isRefused))
    return send(text, text).subscribe({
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
  const pause = (): Observable<unknown> => timer(PAUSE_MS, defaultScheduler)
  let routes: Routes | undefined
  return defer(() => {
    if (routes !== watch.current) queues.reconsider()
    routes = watch.current
    const next = queues.peek(leave)
    if (next === undefined) return EMPTY
    // Ignore a failed probe: the events are still queued here.
    return concat(send(PROBE, next.text), all).pipe(onErrorResumeNextWith(), ignoreElements())
  }).pipe(
    repeat({ delay: pause }),
    finalize(() => watch.release()),
  )
}

/** Returns a function that sends `value` to another instance that is in the queue of `event`, if any. */
function senderOf(
  node: ClusterNode,
  service: string,
  watch: RouteWatch,
): (value: string, event: string) => Observable<unknown> {
  const { calls } = flowOf('ClusterServer', node)
  const defined = defineService(service)
  return (value, event) => {
    const { queue } = parsePacket(event) as Packet
    const policy: CallPolicy = {
      waitsIfBusy: false,
      outlastsTimeout: false,
      isSheddable: false,
      needsContext: false,
      isFailure: () => false,
      avoids: () => (queue === undefined ? undefined : watch.current?.lacking(service, queue)),
    }
    const setup = callSetup(defined, { target: oneOf(), value }, undefined, TIMING, policy)
    return calls.call(setup).pipe(failAtOtherQueue)
  }
}

/**
 * Returns whether an event may be handed over to another instance. An event that was routed by its
 * pattern must stay here while some instance lacks that pattern, as during a deploy. An event for a
 * queue needs another member of it.
 */
function leaveOf(watch: RouteWatch, service: string, text: string): Leave {
  const { pattern, subject, queue } = parsePacket(text) as Packet
  if (subject === undefined && queue === undefined) return 'now'
  watch.follow()
  const { current } = watch
  if (current === undefined) return 'later'
  if (queue !== undefined) return current.ownersOf(service, queue) ? 'now' : 'stays'
  return current.lacking(service, pattern) ? 'later' : 'now'
}
