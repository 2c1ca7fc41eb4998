/** The creation functions `whenPublished`, `whenShared` and `whenTracked`. */
import {
  Observable,
  concatMap,
  defaultIfEmpty,
  defer,
  first,
  map,
  repeat,
  take,
  takeUntil,
} from 'rxjs'
import { A_TEXT } from '../../common/handlers/service-rules.ts'
import {
  checkArgument,
  checkOptions,
  invalidArgument,
  numberFrom,
} from '../../common/model/check-arguments.ts'
import { delayOf } from '../../common/ports/long-timer.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import { awaitable } from '../../common/runtime/awaitable.ts'
import { inSubscriberContext } from '../../common/runtime/subscriber-context.ts'
import type { FlowPeer } from './association/flow-peer.ts'
import { type PresenceDefinition, type TopicDefinition, checkDefinition } from './definitions.ts'
import { flowOf } from './flow.ts'
import { retainedTopicOf } from './retained/retained-topics.ts'
import { A_SUBJECT } from './topics/subjects.ts'
import { RESET_MS } from './tuning.ts'

/** As for a request, since the caller is usually about to answer one. */
const TIMEOUT_MS = 5_000
const OPTIONS = { optional: { timeoutMs: numberFrom({ min: 0 }) } }

/**
 * Emits true once the listeners on every node, including this one, have been given what this node
 * has published on a topic so far. Subscribe to the result, or await it.
 *
 *     const unheardBefore = node.stats().flow?.unheard ?? 0
 *     for (const row of rows) publishOne(node, Rows, 'row', row)
 *     const isDelivered = await whenPublished(node, Rows)
 *     const isHeard = node.stats().flow?.unheard === unheardBefore
 *
 * Call it directly after publishing. A loop that awaits it after each batch runs at the pace of its
 * slowest synchronous listener. True does not mean stored: it waits for no async work of a listener,
 * and a message that fails the schema counts as given. Without listeners, it emits true. `unheard`
 * counts such messages for all topics of the node, but none that any node listens to.
 *
 * In doubt it emits false, although the messages may have arrived: at the timeout, if this node
 * closes, after a dead letter of the topic, and in the events below. A doubt lasts until a call has
 * reported it and this node publishes again.
 *
 * | Event | Calls are false | With `maxStallMs` |
 * | --- | --- | --- |
 * | A listener closes | If it has yet to confirm a message | The same |
 * | It crashes, on TLS or ZeroMQ | For 5 s | The same |
 * | It crashes, on NATS | For 5 s | Until it leaves `peers` |
 * | It pauses or is cut off, or its host vanishes | For 8 to 11 s | Until it leaves `peers` |
 * | This node is cut off from all others, on TLS or ZeroMQ | For 8 to 11 s | Until this node is back, or `maxStallMs` has passed |
 * | NATS is down | Until the listeners are back or have left `peers`; with `createNode`, until this node is back | The same |
 *
 * After that, calls are true although the listener lacks the messages. But while `maxStallMs` keeps
 * them, it still counts if it has a fixed pid, or if this node reaches nobody. With `createNode` on
 * NATS, that option has no effect, and a hanging server counts as down only after about 10 s.
 *
 * A silent peer that may listen makes the first call of a topic false, or on direct connections the
 * first calls of this node. A listener does not count if this node has never met its node, has
 * forgotten it before the topic's first message, or was out of reach when it subscribed.
 *
 * With `createNode` on NATS, the first call of a topic asks every peer. It is false if a peer sends
 * nothing within 2 s of the topic's first message, falls silent for 4 s, or has not answered after 15 s.
 *
 * @param options `timeoutMs` is how long to wait, in milliseconds, or Infinity. Default: 5,000
 * @throws ClusterError `INVALID_ARGUMENT` for a topic with `retain`, or with `via: 'bus'`
 */
export function whenPublished(
  node: Mailbox<unknown, never>,
  definition: TopicDefinition,
  options: { readonly timeoutMs?: number | undefined } = {},
): Observable<boolean> & PromiseLike<boolean> {
  const call = 'whenPublished'
  const flow = flowOf(call, node)
  checkTopic(call, definition)
  checkOptions(call, options, OPTIONS)
  const topic = `definition: topic "${definition.name}"`
  if (definition.retain !== undefined)
    throw invalidArgument(call, [`${topic} has retain: use whenShared`])
  if (definition.via === 'bus')
    throw invalidArgument(call, [`${topic} has via: 'bus', whose listeners confirm nothing`])
  const timeout = delayOf(options.timeoutMs ?? TIMEOUT_MS, flow.mesh.environment.scheduler)
  const confirmed = flow.publishers.confirmations.wait(definition.name, timeout)
  const outcome = flow.whileOpen<boolean>((subscriber) => confirmed.subscribe(subscriber))
  return awaitable(call, outcome.pipe(take(1), defaultIfEmpty(false), inSubscriberContext))
}

/**
 * Emits true once every reachable node that follows a retained subject has this node's latest write
 * or clearing of it, or a later one. Subscribe to the result, or await it.
 *
 *     publishOne(node, Devices, id, device)
 *     const isShared = await whenShared(node, Devices, id)
 *
 * It serves reading one's own write at another node, and does not make the write durable: a node that
 * is cut off from all others also gets true. It covers maps, and not the backlog of a listener.
 *
 * It emits false at the timeout, or if the node closes. It emits false at once if that write was
 * refused, or if the node retains no write of its own for the subject.
 *
 * @param options `timeoutMs` is how long to wait, in milliseconds, or Infinity. Default: 5,000
 * @throws ClusterError `INVALID_ARGUMENT` for a pattern, or a topic without `retain`
 */
export function whenShared(
  node: Mailbox<unknown, never>,
  definition: TopicDefinition,
  subject: string,
  options: { readonly timeoutMs?: number | undefined } = {},
): Observable<boolean> & PromiseLike<boolean> {
  const call = 'whenShared'
  const flow = flowOf(call, node)
  checkTopic(call, definition)
  checkArgument(call, 'subject', subject, A_SUBJECT)
  checkOptions(call, options, OPTIONS)
  if (definition.retain === undefined)
    throw invalidArgument(call, [
      `definition: topic "${definition.name}" has no retain: use whenPublished`,
    ])
  const timeout = delayOf(options.timeoutMs ?? TIMEOUT_MS, flow.mesh.environment.scheduler)
  const outcome = flow.whileOpen<boolean>((subscriber) =>
    retainedTopicOf(call, node, flow, definition)
      .sharing.wait(subject, timeout)
      .subscribe(subscriber),
  )
  return awaitable(call, outcome.pipe(take(1), defaultIfEmpty(false), inSubscriberContext))
}

/**
 * Emits true once every connected node that follows a presence has this node's entries for a key.
 * Subscribe to the result, or await it.
 *
 *     of('available').pipe(track(node, Online, user), takeUntil(disconnected)).subscribe()
 *     const isTracked = await whenTracked(node, Online, user)
 *
 * It emits false at the timeout, if the node closes, or if those entries have ended meanwhile. It
 * emits false at once if this node has no entry for the key, so the source of `track` must have
 * emitted. A peer that has been silent for some seconds no longer counts, so a node that is cut
 * off from all others gets true.
 *
 * @param options `timeoutMs` is how long to wait, in milliseconds, or Infinity. Default: 5,000
 */
export function whenTracked(
  node: Mailbox<unknown, never>,
  definition: PresenceDefinition,
  key: string,
  options: { readonly timeoutMs?: number | undefined } = {},
): Observable<boolean> & PromiseLike<boolean> {
  const call = 'whenTracked'
  const flow = flowOf(call, node)
  checkDefinition(call, definition, 'presence')
  checkArgument(call, 'key', key, A_TEXT)
  checkOptions(call, options, OPTIONS)
  const { mesh, directory, presences } = flow
  const timeout = delayOf(options.timeoutMs ?? TIMEOUT_MS, mesh.environment.scheduler)
  const ownRefs = (): number[] => presences.refsOf(definition.name, key, mesh.pid)
  const isReconnecting = ({ association, awaySinceMs }: FlowPeer): boolean =>
    association !== undefined &&
    awaySinceMs !== undefined &&
    (mesh.pace.nowMs - awaySinceMs < RESET_MS || directory.mayBeLost(association))
  const shown = defer(() => directory.shown()).pipe(
    repeat({ delay: () => delayOf(RESET_MS, mesh.environment.scheduler) }),
    first(() => ![...mesh.peers.values()].some(isReconnecting)),
    concatMap(
      () => new Observable<void>((own) => presences.whenShown(mesh.self, () => own.next())),
    ),
  )
  const outcome = flow.whileOpen<boolean>((subscriber) => {
    const refs = new Set(ownRefs())
    if (refs.size === 0) return subscriber.next(false)
    // A bus does not tell who follows. Its entries and the question share a connection, and so an order.
    if (mesh.isOnDemand) for (const pid of mesh.connect().pids()) mesh.reach(pid)
    const hasLasted = (): boolean => ownRefs().some((ref) => refs.has(ref))
    return shown.pipe(map(hasLasted), takeUntil(timeout)).subscribe(subscriber)
  })
  return awaitable(call, outcome.pipe(take(1), defaultIfEmpty(false), inSubscriberContext))
}

function checkTopic(call: string, definition: TopicDefinition): void {
  if ((definition?.kind as string) === 'presence')
    throw invalidArgument(call, [`definition: "${definition.name}" is a presence: use whenTracked`])
  checkDefinition(call, definition, 'topic')
}
