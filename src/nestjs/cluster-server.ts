/** The class `ClusterServer`. */
/* oxlint-disable no-underscore-dangle -- Nest names `_status$` */
import { Logger } from '@nestjs/common'
import {
  type CustomTransportStrategy,
  type MessageHandler,
  Server,
  Transport,
} from '@nestjs/microservices'
import {
  BehaviorSubject,
  EMPTY,
  Observable,
  ReplaySubject,
  Subject,
  Subscription,
  concat,
  finalize,
  first,
  isObservable,
  merge,
  takeUntil,
  timer,
} from 'rxjs'
import { promiseOf } from '../base/promise-of.ts'
import { flowOf } from '../flow/flow.ts'
import { listen } from '../flow/publish.ts'
import { checkOptions, countFrom, invalidArgument } from '../model/check-arguments.ts'
import { ClusterError } from '../model/cluster-error.ts'
import type { Envelope } from '../model/envelope.ts'
import type { Pid } from '../model/pid.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { CallContext } from '../operators/internal/handler-context.ts'
import { invalidRequest } from '../operators/internal/reply-error.ts'
import { traceHandler } from '../operators/internal/trace-calls.ts'
import type { HandlerContext } from '../ports/flow-port.ts'
import { TIMER_MS_MAX } from '../ports/long-timer.ts'
import { defaultScheduler } from '../ports/system.ts'
import { untilCancelled } from './cancellation.ts'
import { ClusterContext } from './cluster-context.ts'
import { usersOf } from './node-users.ts'
import { INTERNAL_ERROR, ReplyWriter, type Results } from './replies.ts'
import { type Packet, SERVICE_RULES, defineService, parsePacket } from './service.ts'

/** Options of `ClusterServer`. */
export interface ClusterServerOptions {
  /** The server does not close it. */
  readonly node: ClusterNode
  /** The name that all instances and their clients share, in place of a host and a port. */
  readonly service: string
  /** How long `close` waits for running handlers, in milliseconds. Default: 10,000. */
  readonly gracePeriod?: number | undefined
}

const OPTIONS = { required: SERVICE_RULES, optional: { gracePeriod: countFrom({ min: 0 }) } }
/** The reply of Nest's own transports, which applications compare with. */
const NO_HANDLER = 'There is no matching message handler defined in the remote service.'
/** A silent peer delays the start no longer than this. */
const ANNOUNCE_MS_MAX = 1_000
/** Controllers know no backpressure, so only the limit of all streams to a peer applies. */
const BUFFERING = { bufSize: 2 ** 30, bufBytes: 2 ** 30, overflow: 'error' } as const

/**
 * A transport strategy that serves an application's message and event handlers on a node.
 *
 *     const node = app.get(CLUSTER_NODE)
 *     app.connectMicroservice({ strategy: new ClusterServer({ node, service: 'math' }) })
 *
 * Listening fails with `INVALID_ARGUMENT` if the node already serves this service, and with
 * `CLOSED` if it is closed.
 */
export class ClusterServer extends Server implements CustomTransportStrategy {
  /** It takes the handlers that are bound to TCP, and leaves those of Kafka or gRPC alone. */
  override transportId: Transport | symbol = Transport.TCP
  protected override readonly logger: Logger = new Logger('ClusterServer')
  readonly #options: ClusterServerOptions
  /** Also counts cancelled handlers, until their promises settle. */
  readonly #running = new BehaviorSubject(0)
  readonly #events = new Set<Subscription>()
  readonly #drain = new Subject<void>()
  readonly #log = (error: unknown): void => this.logger.error(error)
  #serving = Subscription.EMPTY
  #closed: Promise<void> | undefined

  /** @throws ClusterError `INVALID_ARGUMENT` */
  constructor(options: ClusterServerOptions) {
    super()
    checkOptions('ClusterServer', options, OPTIONS)
    this.#options = options
  }

  /** Offers the service, and calls back once the reachable peers know of it. */
  listen(callback: (error?: unknown) => void): void {
    const { node, service } = this.#options
    if (node.isClosing) return callback(new ClusterError('CLOSED', `node ${node.pid} was closed`))
    const { stream, topic } = defineService(service)
    const until = merge(this.#drain, node.closing)
    const ready = new ReplaySubject<void>(1)
    const calls = flowOf('ClusterServer', node).providers.provide({
      name: `stream ${stream.name}`,
      isRequest: false,
      offer: true,
      defersAccept: true,
      slots: { concurrency: Infinity, running: 0 },
      buffering: BUFFERING,
      until,
      run: (request, served) => {
        served.onFailed = this.#log
        return traceHandler(node, request, () => this.#onCall(request, served.context))
      },
    })
    const events = listen(node, topic, '>', {
      ready,
      missed: ({ pid, reason }) => {
        if (reason === 'dropped') this.#log(`node ${pid} has dropped events for ${service}`)
      },
    })
    const serving = merge(calls, events.pipe(takeUntil(until))).subscribe({
      next: ({ pid, msg }) => {
        const packet = parsePacket(msg)
        if (packet === undefined) this.#log(`node ${pid} has sent a malformed event`)
        else this.#onEvent(pid, packet)
      },
      error: callback,
    })
    if (serving.closed) return
    this.#serving = serving
    this.#closed = undefined
    usersOf(node).servers.add(this)
    this._status$.next('connected')
    serving.add(() => this._status$.next('disconnected'))
    merge(ready, until, timer(ANNOUNCE_MS_MAX, defaultScheduler))
      .pipe(first())
      .subscribe(() => callback())
  }

  /** Leaves new calls to other instances, and cancels what still runs after `gracePeriod`. */
  close(): Promise<void> {
    return (this.#closed ??= this.#close())
  }

  /** @throws ClusterError `INVALID_ARGUMENT`: there is no socket whose events it could report */
  on(event: string, _callback: unknown): void {
    throw invalidArgument('ClusterServer.on', [`no event ${event}: use status, or node.events`])
  }

  /** Returns the node. */
  unwrap<T = ClusterNode>(): T {
    return this.#options.node as T
  }

  async #close(): Promise<void> {
    const { node, service, gracePeriod = 10_000 } = this.#options
    const serving = this.#serving
    this.#drain.next()
    const sent = new Observable((subscriber) => serving.add(() => subscriber.complete()))
    const idle = this.#running.pipe(first((count) => count === 0))
    const expired = timer(Math.min(gracePeriod, TIMER_MS_MAX), defaultScheduler)
    await promiseOf(concat(sent, idle).pipe(takeUntil(expired)))
    const left = this.#running.value
    if (left > 0) this.logger.warn(`${service} cancels ${left} handlers after ${gracePeriod} ms`)
    serving.unsubscribe()
    for (const event of this.#events) event.unsubscribe()
    usersOf(node).servers.delete(this)
  }

  #onCall({ pid, msg }: Envelope, call: HandlerContext): Observable<string> {
    const packet = parsePacket(msg)
    if (packet === undefined) throw invalidRequest(['expected JSON with a pattern'])
    if (packet.isEvent === true) {
      this.#onEvent(pid, packet)
      return EMPTY
    }
    return new Observable((subscriber) => {
      const { pattern, data, metadata } = packet
      const replies = new ReplyWriter(subscriber, this.#log)
      const handler = this.#handlerOf(pattern)
      if (handler === null) return replies.error(NO_HANDLER)
      const context = new ClusterContext([pid, pattern, metadata, call])
      void this.#run(handler, data, context, replies, subscriber)
    })
  }

  /** An event's handler outlives its sender. */
  #onEvent(pid: Pid, { pattern, data, metadata }: Packet): void {
    const handler = this.#handlerOf(pattern)
    if (handler === null) return this.#log(`${this.#options.service} has no handler for ${pattern}`)
    const call = new CallContext()
    const event: Subscription = new Subscription(() => this.#events.delete(event) && call.abort())
    this.#events.add(event)
    // Errors have been through Nest's exception filters, which log them.
    const end = (): void => void this.#events.delete(event)
    const context = new ClusterContext([pid, pattern, metadata, call])
    const results = { next: () => {}, resolve: end, error: end, complete: end }
    void this.#run(handler, data, context, results, event)
  }

  #handlerOf(pattern: string): MessageHandler | null {
    return this.messageHandlers.get(pattern) ?? this.getHandlerByPattern(pattern)
  }

  /** Replaces `Server.handleRequest`, which cannot be cancelled and queues without bound. */
  async #run(
    handler: MessageHandler,
    data: unknown,
    context: ClusterContext,
    results: Results,
    owner: Subscription,
  ): Promise<void> {
    this.#running.next(this.#running.value + 1)
    let hasEnded = false
    const end = (): void => {
      if (hasEnded) return
      hasEnded = true
      this.#running.next(this.#running.value - 1)
      try {
        this.onProcessingEndHook?.(this.transportId, context)
      } catch (error) {
        this.#log(error)
      }
    }
    const fail = (error: unknown): void => {
      this.#log(error)
      results.error(INTERNAL_ERROR)
      end()
    }
    const process = async (): Promise<void> => {
      try {
        const result: unknown = await handler(data, context)
        if (isObservable(result)) {
          untilCancelled(result, owner, context).pipe(finalize(end)).subscribe(results)
        } else {
          results.resolve(result)
          end()
        }
      } catch (error) {
        fail(error)
      }
    }
    try {
      // Early releases of Nest 11 have no hooks.
      if (this.onProcessingStartHook === undefined) await process()
      else await this.onProcessingStartHook(this.transportId, context, process)
    } catch (error) {
      fail(error)
    }
  }
}
