/** The class `ClusterClient`. */
/* oxlint-disable no-underscore-dangle -- Nest names `_status$` */
import { Logger } from '@nestjs/common'
import { ClientProxy, type ReadPacket, type WritePacket } from '@nestjs/microservices'
import {
  type Observable,
  type Subscription,
  first,
  lastValueFrom,
  map,
  of,
  pairwise,
  takeUntil,
  throwIfEmpty,
  timer,
} from 'rxjs'
import { ChurnSet } from '../common/base/churn-map.ts'
import { promiseOf } from '../common/base/promise-of.ts'
import { messageOf } from '../common/base/thrown-text.ts'
import type { CallMeter } from '../services/flow/call-meters.ts'
import { type Flow, flowOf } from '../services/flow/flow.ts'
import type { CallPolicy, History } from '../services/flow/streams/call-setup.ts'
import { oneOf, synced } from '../services/flow/one-of.ts'
import { publish } from '../services/flow/publish.ts'
import {
  A_BOOLEAN,
  checkOptions,
  integerFrom,
  invalidArgument,
} from '../common/model/check-arguments.ts'
import { ClusterError } from '../common/model/cluster-error.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { TIMER_MS_MAX } from '../common/ports/long-timer.ts'
import { CapturedContext } from '../common/runtime/subscriber-context.ts'
import { defaultScheduler } from '../common/runtime/system.ts'
import type { FailOperation } from '../common/runtime/diagnostics.ts'
import { type StartCall, traceCall } from '../common/handlers/trace-calls.ts'
import { fnv1a } from '../services/flow/streams/key-owner.ts'
import { logToNest } from './log-to-nest.ts'
import { EventWindow } from './event-window.ts'
import { usersOf } from './node-users.ts'
import { PatternMeters } from './pattern-meters.ts'
import { callerError, endsWithError, replyReader } from './replies.ts'
import {
  type Packet,
  SERVICE_RULES,
  type Service,
  type Timing,
  callSetup,
  defineService,
} from './service.ts'
import { closedForGood } from '../common/model/closed-error.ts'
import { marked } from '../common/runtime/awaited-calls.ts'

const REMEMBERED_MAX = 65_536
const HASHED_LENGTH = 1_024

/** Options for `ClusterClient`. */
export interface ClusterClientOptions {
  /** The node to send calls from. The client does not close it. */
  readonly node: ClusterNode
  /** The name of the service to call, as passed to `ClusterServer`. */
  readonly service: string
  /**
   * If true, `emit` sends each event to every instance, at most once, instead of to a single
   * instance. Default: false.
   */
  readonly fanOut?: boolean | undefined
  /**
   * How long a call waits for an instance to accept it, in milliseconds. The handler may then take
   * as long as it needs. If you set it, an overloaded instance refuses a request with `OVERLOADED`
   * once it has waited too long to finish within this time. By default, a call waits 5,000 ms to find an instance, and then waits
   * indefinitely while that instance stays connected.
   */
  readonly timeoutMs?: number | undefined
  /** How long a running call survives the loss of its connection, in milliseconds. Default: 0. */
  readonly graceMs?: number | undefined
}

/** Longer than the default `timeoutMs`, which ends the wait for an absent service. */
const STALL_MS = 10_000
const A_DELAY = integerFrom({ min: 0, max: TIMER_MS_MAX })
const OPTIONS = {
  required: SERVICE_RULES,
  optional: { fanOut: A_BOOLEAN, timeoutMs: A_DELAY, graceMs: A_DELAY },
}

/**
 * A `ClientProxy` that balances its calls over the instances of a service.
 *
 *     const math = new ClusterClient({ node, service: 'math' })
 *     const sum = await firstValueFrom(math.send('sum', [1, 2]))
 *
 * A handler's exception reaches the caller just as it does with Nest's TCP transport. Other
 * failures are reported as a `ClusterError`, with the same codes as `observe`: `NOT_SERVED` if
 * there is no instance, and `PEER_DOWN` if the chosen instance is lost.
 */
export class ClusterClient extends ClientProxy {
  readonly #logger = new Logger('ClusterClient')
  readonly #options: ClusterClientOptions
  readonly #service: Service
  readonly #meters: PatternMeters
  readonly #target = oneOf()
  readonly #timing: Timing
  readonly #policies: Readonly<Record<'request' | 'event', CallPolicy>>
  readonly #calls = new ChurnSet<(packet: WritePacket) => void>()
  readonly #late = new LateRequests()
  readonly #events = new EventWindow()
  /** The pending events that this client has emitted, a subset of the node's `events`. */
  readonly #emitted = new Set<Promise<unknown>>()
  #usedFlow: Flow | undefined
  #isConnected = false
  #synced: Promise<void> | undefined

  /** @throws ClusterError `INVALID_ARGUMENT` if an option is invalid */
  constructor(options: ClusterClientOptions) {
    super()
    checkOptions('ClusterClient', options, OPTIONS)
    const { service, timeoutMs = 5_000, graceMs = 0 } = options
    this.#options = options
    this.#service = defineService(service)
    this.#meters = new PatternMeters(options.node, 'caller', service)
    this.#timing = { timeoutMs, graceMs }
    // A handler that blocks its event loop cannot accept its call, and may take any time.
    const outlastsTimeout = options.timeoutMs === undefined
    const request = {
      waitsIfBusy: true,
      outlastsTimeout,
      isSheddable: !outlastsTimeout,
      isFailure: endsWithError,
      needsContext: false,
    }
    this.#policies = { request, event: { ...request, isSheddable: false } }
    logToNest(options.node)
  }

  /** Sends a message for each subscription to the result, as every client of NestJS does. */
  // oxlint-disable-next-line typescript/no-explicit-any -- the signature of ClientProxy
  override send<TResult = any, TInput = any>(pattern: any, data: TInput): Observable<TResult> {
    return marked('ClusterClient.send', super.send<TResult, TInput>(pattern, data))
  }

  /** Resolves immediately, because each call waits for an instance on its own. */
  async connect(): Promise<void> {
    if (this.#isConnected) return
    this.#isConnected = true
    this._status$.next('connected')
  }

  /**
   * Waits for this client's pending events to be accepted, and fails running calls with `CLOSED`. A
   * later call reconnects the client.
   */
  async close(): Promise<void> {
    const { service } = this.#options
    const warning = this.#warnOfStall()
    await Promise.all(this.#emitted)
    warning.unsubscribe()
    const err = new ClusterError('CLOSED', `the client for "${service}" was closed`)
    for (const callback of this.#calls) callback({ err, isDisposed: true })
    this.#isConnected = false
    this._status$.next('disconnected')
  }

  /** Sends an event. A failure is also logged, because few callers subscribe to the result. */
  // oxlint-disable-next-line typescript/no-explicit-any -- the signature of ClientProxy
  override emit<Result = any, Input = any>(pattern: unknown, data: Input): Observable<Result> {
    const { node, service } = this.#options
    const { events } = usersOf(node)
    const result = super.emit<Result, Input>(pattern, data)
    const sent: Promise<unknown> = promiseOf(result)
      .catch((error) => this.#logger.error(`an event for "${service}" failed: ${messageOf(error)}`))
      .then(() => events.delete(sent) && this.#emitted.delete(sent))
    events.add(sent)
    this.#emitted.add(sent)
    return result
  }

  /**
   * Not supported, because there is no socket to report events from.
   *
   * @throws ClusterError `INVALID_ARGUMENT` on every call
   */
  override on(event: string, _callback: unknown): void {
    throw invalidArgument('ClusterClient.on', [
      `the event "${event}" is not supported: ` +
        'subscribe to the status property or to node.events instead',
    ])
  }

  /** Returns the node. */
  unwrap<T = ClusterNode>(): T {
    return this.#options.node as T
  }

  protected publish(packet: ReadPacket, callback: (packet: WritePacket) => void): () => void {
    // One value of the stream holds many replies.
    const context = new CapturedContext()
    const pattern = routeOf(packet)
    const text = textOf(pattern, packet)
    const meter = this.#meters.of('request', pattern)
    const startMs = meter.start()
    let answeredMs: number | undefined
    let failure: Error | undefined
    let failSpan: FailOperation | undefined
    const history = this.#late.historyOf(text)
    const onReply = (reply: WritePacket): void => {
      answeredMs ??= meter.nowMs()
      if (reply.err !== undefined) {
        failure = callerError(reply.err)
        failSpan?.(failure)
        this.#late.ended(text, history)
      }
      if (reply.isDisposed === true) context.runLast(() => callback(reply))
      else context.call(callback, undefined, reply)
    }
    const replies = this.#call(pattern, text, meter, history, (fail) => (failSpan = fail))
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

  protected async dispatchEvent<T>(packet: ReadPacket): Promise<T> {
    const pattern = routeOf(packet)
    const text = textOf(pattern, packet, true)
    const meter = this.#meters.of('event', pattern)
    const startMs = meter.start()
    try {
      if (this.#options.fanOut === true) await this.#fanOut(text)
      else await promiseOf(this.#events.send(this.#call(pattern, text, meter), meter))
    } catch (error) {
      meter.fail(startMs, error)
      throw error
    }
    meter.succeed(startMs)
    return undefined as T
  }

  /** Warns once, if no instance takes an event for a while. */
  #warnOfStall(): Subscription {
    return timer(0, STALL_MS, defaultScheduler)
      .pipe(
        map(() => this.#emitted.size),
        pairwise(),
        first(([before, now]) => now >= before),
      )
      .subscribe(([, count]) => {
        const client = `the client for "${this.#options.service}"`
        this.#logger.warn(
          `${client} cannot close until an instance accepts its pending events (${count})`,
        )
      })
  }

  get #flow(): Flow {
    return (this.#usedFlow ??= flowOf('ClusterClient', this.#options.node))
  }

  /** @param onTraced gets what marks the span as failed, because an exception arrives as a value */
  #call(
    pattern: string,
    value: string,
    meter: CallMeter,
    history?: History,
    onTraced?: (fail: FailOperation | undefined) => void,
  ): Observable<string> {
    const { node, service } = this.#options
    const request = {
      target: this.#target,
      name: this.#service.stream.name,
      value,
      headers: undefined,
    }
    const call: StartCall<unknown> = (subscriber, headers, fail) => {
      onTraced?.(fail)
      const usual = meter.kind === 'event' ? this.#policies.event : this.#policies.request
      // A span ends in its own context.
      const policy = fail === undefined ? usual : { ...usual, needsContext: true }
      this.#flow.calls.start(
        callSetup(this.#service, request, headers, this.#timing, policy, meter, history),
        subscriber,
      )
    }
    return traceCall(node, request, call, `${service}/${pattern}`) as Observable<string>
  }

  async #fanOut(text: string): Promise<void> {
    const { node } = this.#options
    // A node that has just started knows no listeners.
    await (this.#synced ??= promiseOf(
      synced(node).pipe(takeUntil(timer(this.#timing.timeoutMs, defaultScheduler))),
    ))
    const closed = (): Error => closedForGood(`node ${node.pid} was closed`)
    await lastValueFrom(
      of(text).pipe(publish(node, this.#service.topic, 'event'), throwIfEmpty(closed)),
    )
  }
}

function routeOf({ pattern }: ReadPacket): string {
  return typeof pattern === 'string' ? pattern : JSON.stringify(pattern)
}

function textOf(pattern: string, { data, metadata }: ReadPacket, isEvent?: true): string {
  return JSON.stringify({ pattern, data, metadata, isEvent } satisfies Packet)
}

/**
 * Recognises the retry of a request that was too late, which Nest shows to a client as a new call.
 * A request that is mistaken for a retry only waits behind the others of an overloaded service.
 */
export class LateRequests {
  readonly #hashes = new Set<number>()

  /** Returns the history of a request that begins. */
  historyOf(text: string): History {
    return { wasTooLate: this.#hashes.size > 0 && this.#hashes.delete(hashOf(text)) }
  }

  ended(text: string, { wasTooLate }: History): void {
    if (!wasTooLate) return
    if (this.#hashes.size >= REMEMBERED_MAX) this.#hashes.clear()
    this.#hashes.add(hashOf(text))
  }
}

function hashOf(text: string): number {
  return fnv1a(text.slice(0, HASHED_LENGTH)) ^ text.length
}
