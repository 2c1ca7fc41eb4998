/**
 * Hands a closing server's waiting events over to other instances, because senders will not resend
 * them.
 */
import {
  EMPTY,
  Observable,
  Subscription,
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
import { countIn } from '../../common/base/count-in.ts'
import { isClusterError } from '../../common/model/cluster-error.ts'
import type { Pid } from '../../common/model/pid.ts'
import { defaultScheduler } from '../../common/runtime/system.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { flowOf } from '../../services/flow/flow.ts'
import { observe } from '../../services/flow/observe.ts'
import { providers } from '../../services/flow/providers.ts'
import { ATTEMPTS_MAX, type CallSetup } from '../../services/flow/streams/calling/call-setup.ts'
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
const TIMING: Timing = { timeoutMs: 5_000, graceMs: GRACE_MS }
const PROBE_TEXT = JSON.stringify({ pattern: PROBE } satisfies Packet)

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
  const inFlightTo = new Map<Pid, number>()
  let inFlight = 0

  // Ignore a failed probe: the events are still queued here.
  const probe = (pid: Pid): Observable<unknown> =>
    defer(() => {
      if (!instances.includes(pid)) answering.delete(pid)
      if (!instances.includes(pid) || queues.size.value === 0) return EMPTY
      watch.follow()
      return observe(node, pid, defined.stream, PROBE_TEXT)
    }).pipe(
      tap({ next: () => answering.add(pid), error: () => answering.delete(pid) }),
      onErrorResumeNextWith(),
      repeat({ delay: () => timer(PAUSE_MS, defaultScheduler) }),
    )
  /** Returns the instance with the fewest events in flight, among those that may get an event. */
  const targetOf = (packet: Packet): Pid | undefined =>
    instances
      .filter((pid) => answering.has(pid) && canHandle(watch.current, service, pid, packet))
      .toSorted((a, b) => (inFlightTo.get(a) ?? 0) - (inFlightTo.get(b) ?? 0))[0]
  const count = (pid: Pid, change: number): void => {
    inFlight += change
    countIn(inFlightTo, pid, change)
  }

  /** Tries to hand over one event, and emits when that has ended. It is empty if none can leave. */
  const one = new Observable<void>((subscriber) => {
    const lent = inFlight < IN_FLIGHT_MAX && !flow.isEnded ? queues.lend(targetOf) : undefined
    if (lent === undefined) return subscriber.complete()
    const [{ text, confirm }, target, settle] = lent
    // Call a pid, because `oneOf` would keep the event, or move it to a stalled instance, if its
    // target closed.
    const setup = callSetup(defined, { target, value: text }, undefined, TIMING)
    let isUnread = false
    count(target, 1)
    const loan = new Subscription(() => settle(!isUnread))
    subscriber.add(loan)
    return flow.calls
      .call(setup)
      .pipe(failAtOtherQueue)
      .subscribe({
        complete: () => {
          count(target, -1)
          confirm?.()
          subscriber.next()
          subscriber.complete()
        },
        error: (error: unknown) => {
          count(target, -1)
          // Wait for the next probe, or an event that keeps failing would be sent in a loop.
          answering.delete(target)
          isUnread = hasNotRun(setup, error)
          if (!isUnread) onFailed(error)
          // Requeue the event first, so that another instance can get it at once.
          loan.unsubscribe()
          subscriber.next()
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

/** Returns whether a failed call was refused, or was never read by its instance. */
function hasNotRun({ attempts }: CallSetup, error: unknown): boolean {
  if (isClusterError(error, 'NOT_SERVED', 'OVERLOADED', 'NOT_DELIVERED')) return true
  // A call uses up an attempt only if it may have run.
  return isClusterError(error, 'PEER_DOWN', 'REQUEST_TIMEOUT') && attempts.left === ATTEMPTS_MAX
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
