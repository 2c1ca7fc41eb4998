/** Sends the calls of one client to one service. */
import type { ReadPacket, WritePacket } from '@nestjs/microservices'
import { type Observable, lastValueFrom, of, takeUntil, throwIfEmpty, timer } from 'rxjs'
import { ChurnSet } from '../../common/base/churn-map.ts'
import { promiseOf } from '../../common/base/promise-of.ts'
import { type StartCall, traceCall } from '../../common/handlers/trace-calls.ts'
import { closedForGood } from '../../common/model/closed-error.ts'
import { type ClusterError, isClusterError } from '../../common/model/cluster-error.ts'
import type { FailOperation } from '../../common/runtime/diagnostics.ts'
import { CapturedContext } from '../../common/runtime/subscriber-context.ts'
import { defaultScheduler } from '../../common/runtime/system.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import type { CallMeter } from '../../services/flow/call-meters.ts'
import { type Flow, flowOf } from '../../services/flow/flow.ts'
import { oneOf } from '../../services/flow/one-of.ts'
import { synced } from '../../services/flow/synced.ts'
import { publish } from '../../services/flow/publish.ts'
import type { CallPolicy, History } from '../../services/flow/streams/calling/call-setup.ts'
import { withoutStack } from '../../services/flow/streams/calling/calls.ts'
import { notSent } from '../../services/flow/streams/calling/router.ts'
import { GRACE_MS } from '../../services/flow/tuning.ts'
import { type CallOf, EventBatches } from '../shared/event-batches.ts'
import { type Attempts, EventWindow } from '../shared/event-window.ts'
import { usersOf } from '../shared/node-users.ts'
import { PatternMeters } from '../shared/pattern-meters.ts'
import { callerError, endsWithError, replyReader } from '../shared/replies.ts'
import {
  type Packet,
  type Service,
  type Timing,
  callSetup,
  defineService,
} from '../shared/service.ts'
import { DecoupledEvents } from './decoupled-events.ts'
import { LateRequests } from './late-requests.ts'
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

/** The fields of a packet that say how to handle it. */
export type Kind = Pick<Packet, 'isEvent' | 'isDecoupled'>
/** The packet flags of an event. */
export const EVENT: Kind = { isEvent: true }

/** A request or an event that is ready to be sent. */
export interface Outgoing extends Pick<CallPolicy, 'avoids'> {
  readonly pattern: string
  /** The pattern that the application passed, if the client has no `service` option. */
  readonly subject: string | undefined
  /** The JSON of its `Packet`. */
  readonly text: string
  /** Set for an event that is decoupled, or may be held back for a stalled instance. */
  readonly attempts?: Attempts | undefined
}

/** Balances requests and events over the instances of a service. */
export class ServiceCaller {
  readonly #parked: ParkedEvents | undefined
  readonly decoupled: DecoupledEvents | undefined
  readonly #options: CallerOptions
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
  #usedFlow: Flow | undefined
  #synced: Promise<void> | undefined
  /**
   * The number of fan-out events that await `#synced`. Once it is back at 0, events skip the
   * `await`, so that a later request cannot overtake them.
   */
  #unsynced = 0

  constructor(options: CallerOptions, service: string, parking?: ParkingClient) {
    const { node, timeoutMs = TIMEOUT_MS, graceMs = 0 } = options
    this.#options = options
    this.#name = service
    this.#service = defineService(service)
    this.#meters = new PatternMeters(node, 'caller', service)
    this.#timing = { timeoutMs, graceMs }
    this.#eventTiming = this.#timing
    if (parking !== undefined) {
      const from = `${this.#flow.mesh.incarnation}-${++usersOf(node).senders}`
      this.#parked = new ParkedEvents(this.#flow, service, from, this.#events, parking)
    }
    if (options.decoupled !== true) return
    this.decoupled = new DecoupledEvents(node, service, this.#events, this.#parked)
    this.#batches = new EventBatches(this.#flow.mesh.environment)
    // The sender cannot retry a decoupled event, so let it outlast a short timeout and a connection
    // reset.
    this.#eventTiming = {
      timeoutMs: Math.max(timeoutMs, TIMEOUT_MS),
      graceMs: Math.max(graceMs, GRACE_MS),
    }
  }

  /**
   * Sends a request.
   * @returns a function that cancels it
   */
  send(packet: ReadPacket, callback: (packet: WritePacket) => void): () => void {
    return this.sendText(outgoingOf(packet, requestKindOf(this.#options)), callback)
  }

  /**
   * Resolves once the event is queued (if decoupled), published (if fan-out), or else accepted by
   * an instance.
   */
  emit(packet: ReadPacket): Promise<void> {
    return this.emitText(outgoingOf(packet, EVENT), false)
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
    this.#parked?.close(err)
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
      isToAll
        ? counted(this.#fanOut(event.text), meter, startMs)
        : this.#emitToOne(event, meter, startMs)
    if (this.decoupled) return this.decoupled.add(event.text, meter, send)
    return send(meter.start()).catch((error: unknown) => Promise.reject(this.#naming(error, event)))
  }

  #emitToOne(event: Outgoing, meter: CallMeter, startMs: number): Promise<void> {
    const { pattern, subject, avoids } = event
    if (!this.#parked && !this.decoupled)
      return counted(
        this.#events.send(this.#call(event, this.#timing, meter), meter),
        meter,
        startMs,
      )
    const own: CallOf = (text, attempts) =>
      this.#call({ pattern, subject, text, avoids, attempts }, this.#eventTiming, meter)
    const callOf = this.#batches?.sharing(pattern, own) ?? own
    if (this.#parked) {
      const routed = subject === undefined ? { pattern: undefined, text: event.text } : event
      return this.#parked.send(routed, meter, startMs, callOf)
    }
    const attempts = { provider: undefined, latest: undefined }
    return counted(this.#events.send(callOf(event.text, attempts), meter, attempts), meter, startMs)
  }

  /**
   * Returns an error if the event can never be delivered: it is too large, or the node is closed.
   */
  #refusalOf({ text }: Outgoing): ClusterError | undefined {
    const { pid, codec, limits } = this.#flow.mesh
    if (this.#flow.isEnded) return closedForGood(`node ${pid} was closed`)
    if (text.length * BYTES_PER_CHARACTER <= limits.maxMessageBytes) return undefined
    const cell = codec.tryEncode(this.#parked?.numbered(text) ?? text, limits)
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

  get #flow(): Flow {
    return (this.#usedFlow ??= flowOf('ClusterClient', this.#options.node))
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
    const { node, timeoutMs, decoupled = false } = this.#options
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
        // With the default timeout, or for a decoupled event, keep waiting for the chosen instance:
        // a handler that blocks its event loop cannot accept the call, and may take any time.
        outlastsTimeout: timeoutMs === undefined || (decoupled && meter.kind === 'event'),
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
    // Wait for the peers' listeners first: a node that has just started knows none.
    if (this.#synced === undefined || this.#unsynced > 0) {
      this.#unsynced++
      await (this.#synced ??= promiseOf(
        synced(node).pipe(takeUntil(timer(this.#timing.timeoutMs, defaultScheduler))),
      ))
      this.#unsynced--
    }
    const closed = (): Error => closedForGood(`node ${node.pid} was closed`)
    await lastValueFrom(
      of(text).pipe(publish(node, this.#service.topic, 'event'), throwIfEmpty(closed)),
    )
  }
}

/** Returns the packet flags for a client's requests. */
export function requestKindOf({ decoupled }: CallerOptions): Kind {
  return { isDecoupled: decoupled || undefined }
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

function outgoingOf(
  { pattern: given, data, metadata }: ReadPacket,
  { isEvent, isDecoupled }: Kind,
): Outgoing {
  const pattern = typeof given === 'string' ? given : JSON.stringify(given)
  const text = JSON.stringify({ pattern, data, metadata, isEvent, isDecoupled } satisfies Packet)
  return { pattern, subject: undefined, text, avoids: undefined }
}
