/**
 * Hands a closing server's waiting events over to other instances, because senders will not resend
 * them.
 */
import {
  EMPTY,
  Observable,
  defer,
  distinct,
  expand,
  finalize,
  ignoreElements,
  mergeAll,
  mergeMap,
  onErrorResumeNextWith,
  range,
  repeat,
  tap,
  throttleTime,
  timer,
} from 'rxjs'
import { isClusterError } from '../../common/model/cluster-error.ts'
import type { Pid } from '../../common/model/pid.ts'
import { defaultScheduler } from '../../common/runtime/system.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { flowOf } from '../../services/flow/flow.ts'
import { observe } from '../../services/flow/observe.ts'
import { oneOf } from '../../services/flow/one-of.ts'
import { providers } from '../../services/flow/providers.ts'
import type { Call } from '../../services/flow/streams/calling/call.ts'
import type { CallPolicy } from '../../services/flow/streams/calling/call-setup.ts'
import { GRACE_MS } from '../../services/flow/tuning.ts'
import { RouteWatch } from '../shared/route-watch.ts'
import type { Routes } from '../shared/routes.ts'
import {
  PROBE,
  type Packet,
  type Timing,
  callSetup,
  defineService,
  failAtOtherQueue,
} from '../shared/service.ts'
import type { EventQueues } from './event-queues.ts'

const IN_FLIGHT_MAX = 256
const PAUSE_MS = 100
/**
 * The timeout limits only the wait for an instance. It is short, because the closing server cannot
 * run an event while its call waits.
 */
const TIMING: Timing = { timeoutMs: PAUSE_MS, graceMs: GRACE_MS }
const POLICY: CallPolicy = {
  waitsIfBusy: false,
  outlastsTimeout: true,
  isSheddable: false,
  needsContext: false,
  avoids: undefined,
  isFailure: () => false,
}
const PROBE_TEXT = JSON.stringify({ pattern: PROBE } satisfies Packet)

/** Receives the call that hands over an event. */
interface Sent {
  latest?: Call | undefined
}

/**
 * Sends the waiting events to instances that have answered a probe, because an event that goes to a
 * stalled one may be lost. Until then they stay queued, so a service's only instance handles them itself.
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
  const flow = flowOf('ClusterServer', node)
  const defined = defineService(service)
  const watch = new RouteWatch(node)
  let instances: readonly Pid[] = []
  const answering = new Set<Pid>()
  let inFlight = 0

  // Ignore a failed probe: the events are still queued here.
  const probe = (pid: Pid): Observable<unknown> =>
    defer(() => {
      if (!instances.includes(pid)) answering.delete(pid)
      if (!instances.includes(pid) || queues.size.value === 0) return EMPTY
      watch.follow()
      return observe(node, pid, defined.stream, PROBE_TEXT)
    }).pipe(
      tap({
        next: () => answering.add(pid),
        error: (error) => {
          // The events in flight can leave no room for a probe, although the instance answers.
          if (!isClusterError(error, 'OVERLOADED')) answering.delete(pid)
        },
      }),
      onErrorResumeNextWith(),
      repeat({ delay: () => timer(PAUSE_MS, defaultScheduler) }),
    )
  const mayGet = (pid: Pid, packet: Packet): boolean =>
    answering.has(pid) && canHandle(watch.current, service, pid, packet)
  const mayLeave = (packet: Packet): boolean =>
    !flow.isEnded && instances.some((pid) => mayGet(pid, packet))
  // Call `oneOf`, and not a pid, so that an event moves on if its instance closes before reading it.
  const send = (value: string, packet: Packet, sent: Sent): Observable<unknown> => {
    const policy = { ...POLICY, allows: (pid: Pid): boolean => mayGet(pid, packet) }
    const setup = callSetup(defined, { target: oneOf(), value }, undefined, TIMING, policy)
    return new Observable((subscriber) => flow.calls.start(setup, subscriber, sent)).pipe(
      failAtOtherQueue,
    )
  }

  /** Hands over one event, and emits if that succeeded. */
  const one = new Observable<void>((subscriber) => {
    const lent = inFlight < IN_FLIGHT_MAX ? queues.lend(mayLeave) : undefined
    if (lent === undefined) return subscriber.complete()
    const [{ text, packet, confirm }, settle] = lent
    const sent: Sent = {}
    let isRefused = false
    inFlight++
    subscriber.add(() => settle(!isRefused))
    return send(text, packet, sent).subscribe({
      complete: () => {
        inFlight--
        confirm?.()
        subscriber.next()
        subscriber.complete()
      },
      error: (error: unknown) => {
        inFlight--
        const isUnread = sent.latest?.takenBy === undefined
        isRefused = isUnread || isClusterError(error, 'NOT_SERVED', 'OVERLOADED')
        if (!isRefused) onFailed(error)
        subscriber.complete()
      },
    })
  })

  const answers = providers(node, defined.stream).pipe(
    tap((pids) => (instances = pids)),
    mergeAll(),
    distinct(),
    mergeMap(probe),
  )
  return answers.pipe(
    throttleTime(PAUSE_MS, defaultScheduler, { trailing: true }),
    tap(() => queues.reconsider()),
    mergeMap(() => range(0, IN_FLIGHT_MAX - inFlight)),
    mergeMap(() => one.pipe(expand(() => one))),
    ignoreElements(),
    finalize(() => watch.release()),
  )
}

/**
 * Returns whether an instance may get an event. An event for a queue needs a member of it. One that
 * was routed by its pattern stays here while some instance lacks that pattern, as during a deploy:
 * that instance would drop the event if the others closed.
 */
function canHandle(
  routes: Routes | undefined,
  service: string,
  pid: Pid,
  { pattern, subject, queue }: Packet,
): boolean {
  if (subject === undefined && queue === undefined) return true
  if (queue === undefined && routes?.lacking(service, pattern) !== undefined) return false
  return routes?.ownersOf(service, queue ?? pattern)?.has(pid) === true
}
