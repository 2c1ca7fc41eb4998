/** Sends the calls of one client to one service. */
import type { ReadPacket, WritePacket } from '@nestjs/microservices'
import { type Observable, lastValueFrom, of, throwIfEmpty } from 'rxjs'
import { ChurnSet } from '../../common/base/churn-map.ts'
import { messageOf } from '../../common/base/thrown-text.ts'
import { type StartCall, traceCall } from '../../common/handlers/trace-calls.ts'
import { closedForGood } from '../../common/model/closed-error.ts'
import { type ClusterError, isClusterError } from '../../common/model/cluster-error.ts'
import type { FailOperation } from '../../common/runtime/diagnostics.ts'
import { CapturedContext } from '../../common/runtime/subscriber-context.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import type { CallMeter } from '../../services/flow/call-meters.ts'
import { type Flow, flowOf } from '../../services/flow/flow.ts'
import { oneOf } from '../../services/flow/one-of.ts'
import { publish } from '../../services/flow/publish.ts'
import type { CallPolicy, History } from '../../services/flow/streams/calling/call-setup.ts'
import { withoutStack } from '../../services/flow/streams/calling/calls.ts'
import { notSent } from '../../services/flow/streams/calling/router.ts'
import { GRACE_MS } from '../../services/flow/tuning.ts'
import { type CallOf, EventBatches } from '../shared/event-batches.ts'
import { type Attempts, EventWindow } from '../shared/event-window.ts'
import type { FailureLog } from '../shared/failure-log.ts'
import { usersOf } from '../shared/node-users.ts'
import { PatternMeters } from '../shared/pattern-meters.ts'
import { type Routes, hashOfQueue } from '../shared/routes.ts'
import { callerError, endsWithError, replyReader } from '../shared/replies.ts'
import {
  type Service,
  type Timing,
  callSetup,
  defineService,
  failAtOtherQueue,
} from '../shared/service.ts'
import { DecoupledEvents } from './decoupled-events.ts'
import { FirstCalls } from './first-calls.ts'
import { LateRequests } from './late-requests.ts'
import { EVENT, REQUEST, bodyOf, forQueue, textOf } from './packets.ts'
import { ParkedEvents, type ParkingClient, mayHaveTaken } from './parked-events.ts'

/** The default of the option `timeoutMs`. */
export const TIMEOUT_MS = 5_000
/** Upper bound on the encoded bytes per character of a string, including the MessagePack header. */
const BYTES_PER_CHARACTER = 4

/** The options of a `ClusterClient` that apply to each service. */
export interface CallerOptions {
  readonly node: ClusterNode
  readonly decoupled?: boolean | undefined
  readonly fanOut?: boolean | undefined
  readonly timeoutMs?: number | undefined
  readonly graceMs?: number | undefined
}

/** What the callers of one `ClusterClient` share. */
export interface Client {
  readonly parking: ParkingClient
  readonly failures: FailureLog
  /** Converts a pattern to the string under which Nest registers its handler. */
  readonly normalize: (pattern: ReadPacket['pattern']) => string
}

/** A request or an event that is ready to be sent. */
export interface Outgoing extends Pick<CallPolicy, 'avoids'> {
  readonly pattern: string
  /** The pattern as its servers announce it. */
  readonly route: string
  /** The pattern that the application passed, if the client has no `service` option. */
  readonly subject: string | undefined
  /** The JSON of its `Packet`. */
  readonly text: string
  /** The keys of the queues that get this event through another service. */
  readonly ceded?: readonly string[] | undefined
  /** Set for an event. */
  readonly attempts?: Attempts | undefined
}

/** Balances requests and events over the instances of a service. */
export class ServiceCaller {
  readonly #parked: ParkedEvents
  readonly decoupled: DecoupledEvents | undefined
  readonly #options: CallerOptions
  readonly #client: Client
  readonly #flow: Flow
  readonly #name: string
  readonly #service: Service
  readonly #meters: PatternMeters
  readonly #target = oneOf()
  readonly #timing: Timing
  readonly #eventTiming: Timing
  readonly #calls = new ChurnSet<(packet: WritePacket) => void>()
  readonly #late = new LateRequests()
  readonly #events = new EventWindow()
  readonly #batches: EventBatches | undefined
  readonly #first: FirstCalls

  constructor(options: CallerOptions, service: string, client: Client) {
    const { node, timeoutMs = TIMEOUT_MS, graceMs = GRACE_MS } = options
    this.#options = options
    this.#client = client
    this.#flow = flowOf('ClusterClient', node)
    this.#name = service
    this.#service = defineService(service)
    this.#meters = new PatternMeters(node, 'caller', service)
    this.#timing = { timeoutMs, graceMs }
    // The sender cannot retry a decoupled event, so let it outlast a short timeout and a connection
    // reset.
    this.#eventTiming = options.decoupled
      ? { timeoutMs: Math.max(timeoutMs, TIMEOUT_MS), graceMs: Math.max(graceMs, GRACE_MS) }
      : this.#timing
    this.#first = new FirstCalls(node, client.parking.watch, service, this.#eventTiming.timeoutMs)
    const from = `${this.#flow.mesh.incarnation}-${++usersOf(node).senders}`
    this.#parked = new ParkedEvents(this.#flow, service, from, this.#events, client.parking)
    if (options.decoupled !== true) return
    this.decoupled = new DecoupledEvents(node, service, this.#events, this.#parked)
    this.#batches = new EventBatches(this.#flow.mesh.environment)
  }

  /**
   * Sends a request.
   * @returns a function that cancels it
   */
  send(packet: ReadPacket, callback: (packet: WritePacket) => void): () => void {
    const request = this.#outgoingOf(packet, REQUEST)
    if (!this.#first.isHolding || this.#options.fanOut === true)
      return this.sendText(request, callback)
    return this.#first.holdRequest(this.#timing.timeoutMs, (leftMs) =>
      this.sendText(request, callback, leftMs),
    )
  }

  /**
   * Resolves once the event is queued (if decoupled), published (if fan-out), or else accepted by
   * an instance.
   */
  emit(packet: ReadPacket): Promise<void> {
    return this.emitText(this.#outgoingOf(packet, EVENT), false)
  }

  /** A list of just this caller, to match `PatternCaller.all`. */
  get all(): readonly ServiceCaller[] {
    return [this]
  }

  /** The service's name while it has yet to confirm some events; otherwise empty. */
  get awaited(): readonly string[] {
    return this.#events.isIdle ? [] : [this.#name]
  }

  /** Fails the running requests, and drops the parked events. */
  close(err: ClusterError): void {
    for (const callback of this.#calls) callback({ err, isDisposed: true })
    this.#parked.close(err)
    this.#first.reset()
  }

  /** @param timeoutMs what is left of the timeout, if the request has already waited */
  sendText(
    request: Outgoing,
    callback: (packet: WritePacket) => void,
    timeoutMs?: number,
  ): () => void {
    // Send the pending batch of events first, so that the request does not overtake it.
    this.#batches?.flush()
    // Restore the caller's async context for each reply, since one stream value holds many replies.
    const context = new CapturedContext()
    const { pattern, text } = request
    const meter = this.#meters.of('request', pattern)
    const startMs = meter.start()
    let answeredMs: number | undefined
    let failure: Error | undefined
    let failSpan: FailOperation | undefined
    const history = this.#late.historyOf(text)
    const onReply = (reply: WritePacket): void => {
      answeredMs ??= meter.nowMs()
      if (reply.err !== undefined) {
        reply = { ...reply, err: this.#naming(reply.err, request, true) }
        failure = callerError(reply.err)
        failSpan?.(failure)
        this.#late.ended(text, history)
      }
      if (reply.isDisposed === true) context.runLast(() => callback(reply))
      else context.call(callback, undefined, reply)
    }
    const timing = timeoutMs === undefined ? this.#timing : { ...this.#timing, timeoutMs }
    const replies = this.#call(request, timing, meter, history, (fail) => (failSpan = fail))
    const call = replies.subscribe(replyReader(onReply))
    this.#calls.add(onReply)
    return () => {
      if (!this.#calls.delete(onReply)) return
      call.unsubscribe()
      if (failure !== undefined) meter.fail(startMs, failure, answeredMs)
      else if (answeredMs !== undefined) meter.succeed(startMs, answeredMs)
      else meter.cancel(startMs)
    }
  }

  /** @param fanOut whether the service wants the event at each instance */
  emitText(event: Outgoing, fanOut: boolean): Promise<void> {
    const meter = this.#meters.of('event', event.pattern)
    const isToAll = fanOut || this.#options.fanOut === true
    const refusal = this.decoupled && this.#refusalOf(event)
    if (refusal !== undefined) {
      meter.fail(meter.start(), refusal)
      return Promise.reject(this.#naming(refusal, event))
    }
    const send = (startMs: number): Promise<void> =>
      this.#first.mustWait(isToAll)
        ? this.#first.hold(isToAll, () => this.#dispatch(event, isToAll, meter, startMs))
        : this.#dispatch(event, isToAll, meter, startMs)
    if (this.decoupled) return this.decoupled.add(event.text, meter, send)
    return send(meter.start()).catch((error: unknown) => Promise.reject(this.#naming(error, event)))
  }

  #outgoingOf(packet: ReadPacket, kind: typeof EVENT): Outgoing {
    const given: unknown = packet.pattern
    const pattern = typeof given === 'string' ? given : JSON.stringify(given)
    const route = pattern === given || kind === REQUEST ? pattern : this.#client.normalize(given)
    const text = textOf(pattern, bodyOf(undefined, packet, kind))
    return { pattern, route, subject: undefined, text, avoids: undefined }
  }

  /** Sends an event to one instance of each queue, or else to all instances or to one. */
  #dispatch(event: Outgoing, isToAll: boolean, meter: CallMeter, startMs: number): Promise<void> {
    const { watch } = this.#client.parking
    const queues = watch.forEvents?.queuesOf(this.#name, event.route)
    if (queues === undefined) {
      if (isToAll) return counted(this.#fanOut(event.text), meter, startMs)
      return this.#emitToOne(event, undefined, meter, startMs)
    }
    const copies = queues
      .filter((key) => event.ceded?.includes(key) !== true)
      .map((key, index) => {
        const avoids = (): ReturnType<Routes['lacking']> => watch.current?.lacking(this.#name, key)
        const copy = { ...event, route: key, text: forQueue(event.text, key), avoids }
        return this.#emitToOne(copy, key, meter, index === 0 ? startMs : meter.start())
      })
    if (copies.length === 0) meter.cancel(startMs)
    return copies.length === 1 ? (copies[0] as Promise<void>) : whenAll(copies, this.#client)
  }

  /** @param queue the key of the only queue that may take the event */
  #emitToOne(
    event: Outgoing,
    queue: string | undefined,
    meter: CallMeter,
    startMs: number,
  ): Promise<void> {
    const { pattern, route, subject, avoids } = event
    const own: CallOf = (text, attempts) => {
      const call = this.#call(
        { pattern, route, subject, text, avoids, attempts },
        this.#eventTiming,
        meter,
      )
      return queue === undefined ? call : failAtOtherQueue(call)
    }
    const callOf = this.#batches?.sharing(route, own) ?? own
    const needed = queue ?? (subject === undefined ? undefined : route)
    const budget = queue === undefined ? '' : hashOfQueue(queue)
    const sent = { pattern: needed, budget, isByPattern: subject !== undefined, text: event.text }
    return this.#parked.send(sent, meter, startMs, callOf)
  }

  /**
   * Returns an error if the event can never be delivered: it is too large, or the node is closed.
   */
  #refusalOf({ text }: Outgoing): ClusterError | undefined {
    const { pid, codec, limits } = this.#flow.mesh
    if (this.#flow.isEnded) return closedForGood(`node ${pid} was closed`)
    if (text.length * BYTES_PER_CHARACTER <= limits.maxMessageBytes) return undefined
    const cell = codec.tryEncode(this.#parked.numbered(text), limits)
    return 'reason' in cell ? notSent('an event', cell.reason, cell.detail) : undefined
  }

  /**
   * Adds the pattern to the error of a call by pattern. Stream errors name only the service, which
   * such a caller does not know.
   */
  #naming(error: unknown, { subject }: Outgoing, isRequest = false): unknown {
    if (subject === undefined || !isClusterError(error) || error.code === 'CLOSED') return error
    const problem = `the pattern "${subject}" of the service "${this.#name}": ${error.message}`
    const isEmpty = isRequest && error.code === 'NOT_SERVED'
    const message = isEmpty ? emptyResponse(subject, problem) : problem
    const { cause } = error
    return Object.assign(
      withoutStack(error.code, message),
      error,
      cause === undefined ? {} : { cause },
    )
  }

  /**
   * @param onTraced receives a function that fails the span, because a handler's exception arrives
   *   as a value
   */
  #call(
    { pattern, text: value, avoids, attempts }: Outgoing,
    timing: Timing,
    meter: CallMeter,
    history?: History,
    onTraced?: (fail: FailOperation | undefined) => void,
  ): Observable<string> {
    const { node, timeoutMs } = this.#options
    const request = {
      target: this.#target,
      name: this.#service.stream.name,
      value,
      headers: undefined,
    }
    const call: StartCall<unknown> = (subscriber, headers, fail) => {
      onTraced?.(fail)
      const only = attempts?.provider
      if (only && this.#flow.offlineQueues?.reachOf(only) !== 'up')
        return subscriber.error(mayHaveTaken(only))
      const routed = only ? { target: only.pid, value } : request
      const policy: CallPolicy = {
        waitsIfBusy: true,
        // Give the provider a grace period. Otherwise an instance that wakes from a stall without a
        // connection would abort some events, but run later ones.
        providerGraceMs: attempts && Math.max(GRACE_MS, timing.graceMs),
        // With the default timeout, or for an event, keep waiting for the chosen instance:
        // a handler that blocks its event loop cannot accept the call, and may take any time.
        outlastsTimeout: timeoutMs === undefined || meter.kind === 'event',
        isSheddable: timeoutMs !== undefined && meter.kind === 'request',
        isFailure: endsWithError,
        // A span must end in its own async context.
        needsContext: fail !== undefined,
        // Avoiding instances that lack the pattern takes priority, because they would lose the
        // event.
        avoids:
          attempts && this.decoupled ? () => avoids?.() ?? this.decoupled?.stuckInstances : avoids,
      }
      this.#flow.calls.start(
        callSetup(this.#service, routed, headers, timing, policy, meter, history),
        subscriber,
        attempts,
      )
    }
    return traceCall(node, request, call, `${this.#name}/${pattern}`) as Observable<string>
  }

  async #fanOut(text: string): Promise<void> {
    const { node } = this.#options
    const closed = (): Error => closedForGood(`node ${node.pid} was closed`)
    await lastValueFrom(
      of(text).pipe(publish(node, this.#service.topic, 'event'), throwIfEmpty(closed)),
    )
  }
}

/** Waits for all events. Rejects with the first error, which the client logs, and logs the rest. */
export async function whenAll(events: readonly Promise<void>[], client: Client): Promise<void> {
  const results = await Promise.allSettled(events)
  const [failure, ...others] = results.filter((one) => one.status === 'rejected')
  for (const { reason } of others) client.failures.add(messageOf(reason))
  if (failure !== undefined) throw failure.reason
}

/**
 * Builds the error message of Nest's NATS client. Exception filters look for its words, and cut it
 * at the parenthesis.
 */
export function emptyResponse(subject: string, problem: string): string {
  return `Empty response. There are no subscribers listening to that message ("${subject}"): ${problem}`
}

async function counted(sent: Promise<void>, meter: CallMeter, startMs: number): Promise<void> {
  try {
    await sent
  } catch (error) {
    meter.fail(startMs, error)
    throw error
  }
  meter.succeed(startMs)
}
