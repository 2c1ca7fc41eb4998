/**
 * Hands a closing server's waiting events over to other instances, because senders will not resend
 * them.
 */
import {
  EMPTY,
  Observable,
  auditTime,
  defer,
  expand,
  finalize,
  ignoreElements,
  merge,
  mergeMap,
  onErrorResumeNextWith,
  range,
  repeat,
  switchMap,
  tap,
  timer,
} from 'rxjs'
import { countIn } from '../../common/base/count-in.ts'
import { isClusterError } from '../../common/model/cluster-error.ts'
import type { Pid } from '../../common/model/pid.ts'
import { defaultScheduler } from '../../common/runtime/system.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { observe } from '../../services/flow/observe.ts'
import { providers } from '../../services/flow/providers.ts'
import { RouteWatch } from '../shared/route-watch.ts'
import { PROBE, type Packet, defineService, failAtOtherQueue } from '../shared/service.ts'
import type { EventQueues } from './event-queues.ts'

const IN_FLIGHT_MAX = 256
const PAUSE_MS = 100
const PROBE_TEXT = JSON.stringify({ pattern: PROBE } satisfies Packet)

/**
 * Sends the waiting events to instances that have answered a probe, because an event that goes to a
 * stalled one is lost. Until then they stay queued, so a service's only instance handles them itself.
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
  const { stream } = defineService(service)
  const watch = new RouteWatch(node)
  const answering = new Set<Pid>()
  const inFlight = new Map<Pid, number>()
  const loadOf = (pid: Pid): number => inFlight.get(pid) ?? 0
  const room = (): number => [...inFlight.values()].reduce((left, one) => left - one, IN_FLIGHT_MAX)

  const send = (pid: Pid, text: string): Observable<unknown> =>
    observe(node, pid, stream, text).pipe(
      failAtOtherQueue,
      tap({ error: () => answering.delete(pid) }),
    )
  // Ignore a failed probe: the events are still queued here.
  const probe = (pid: Pid): Observable<unknown> =>
    defer(() => (queues.size.value === 0 ? EMPTY : send(pid, PROBE_TEXT))).pipe(
      tap(() => answering.add(pid)),
      onErrorResumeNextWith(),
      repeat({ delay: () => timer(PAUSE_MS, defaultScheduler) }),
      finalize(() => answering.delete(pid)),
    )
  const targetOf = (packet: Packet): Pid | undefined =>
    [...answering]
      .filter((pid) => canHandle(watch, service, pid, packet))
      .toSorted((a, b) => loadOf(a) - loadOf(b))[0]

  /** Hands over one event, and emits if that succeeded. */
  const one = new Observable<void>((subscriber) => {
    const lent = room() > 0 ? queues.lend(targetOf) : undefined
    if (lent === undefined) return subscriber.complete()
    const [{ text, confirm }, pid, settle] = lent
    let isRefused = false
    countIn(inFlight, pid, 1)
    subscriber.add(() => settle(!isRefused))
    return send(pid, text).subscribe({
      complete: () => {
        countIn(inFlight, pid, -1)
        confirm?.()
        subscriber.next()
        subscriber.complete()
      },
      error: (error: unknown) => {
        countIn(inFlight, pid, -1)
        isRefused = isClusterError(error, 'NOT_SERVED') || isClusterError(error, 'OVERLOADED')
        if (!isRefused) onFailed(error)
        subscriber.complete()
      },
    })
  })

  return providers(node, stream).pipe(
    switchMap((pids) => merge(...pids.map(probe))),
    auditTime(PAUSE_MS, defaultScheduler),
    tap(() => queues.reconsider()),
    mergeMap(() => range(0, room())),
    mergeMap(() => one.pipe(expand(() => one))),
    ignoreElements(),
    finalize(() => watch.release()),
  )
}

/**
 * Returns whether an instance may get an event. An event for a queue needs a member of it. One that
 * was routed by its pattern needs an instance with that pattern, which some lack during a deploy.
 */
function canHandle(
  watch: RouteWatch,
  service: string,
  pid: Pid,
  { pattern, subject, queue }: Packet,
): boolean {
  if (subject === undefined && queue === undefined) return true
  watch.follow()
  return watch.current?.ownersOf(service, queue ?? pattern)?.has(pid) === true
}
