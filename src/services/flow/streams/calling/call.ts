/** The subscriber's end of one stream: emits its values, and requests more from the provider. */
import type { SchedulerLike, Subscriber, Unsubscribable } from 'rxjs'
import { ClusterError, withService } from '../../../../common/model/cluster-error.ts'
import type { Decode } from '../../../../common/handlers/decode-with.ts'
import { type EncodedMessage, NotDecodableError } from '../../../../common/ports/codec.ts'
import {
  ANY_CONTEXT,
  type Context,
  contextForOneRun,
  currentContext,
} from '../../../../common/runtime/subscriber-context.ts'
import { traceProvider } from '../../../../common/handlers/trace-calls.ts'
import type { Association } from '../../association/association.ts'
import { type Bytes, type CellCodec, CellQueue } from '../../association/cells.ts'
import { MESSAGE, tryDecode } from '../../association/packet.ts'
import type { TimeSlicer, SlicedQueue } from '../../time-slicer.ts'
import type { Placement } from './call-results.ts'
import type { CallSetup } from './call-setup.ts'
import type { Deadlines } from '../../../../common/runtime/deadlines.ts'
import { valvesOf } from '../shared/relay.ts'
import { quoteService } from '../shared/service-id.ts'
import type { OpenValve } from '../shared/valve.ts'

/** The dependencies shared by all calls of a node. */
export interface CallParts {
  readonly codec: CellCodec
  readonly slicer: TimeSlicer
  /**
   * The calls waiting for a time slice to emit in. Many run in one task, so that their sends are
   * batched.
   */
  readonly deferred: SlicedQueue
  readonly scheduler: SchedulerLike
  readonly deadlines: Deadlines
  readonly onTimeout: (call: Call) => void
}

/**
 * The state of a call.
 *
 * - `waiting`: not assigned to a provider.
 * - `sent`: sent but not accepted. A refusal or a lost provider returns the call to `waiting`.
 * - `running`: the stream is accepted, so its timeout has stopped. A request skips this state.
 * - `ended`: nothing more will arrive, although buffered values may still be emitted.
 */
type CallState = 'waiting' | 'sent' | 'running' | 'ended'

/** One outgoing call. It may try several providers in turn, until one of them sends a value. */
export class Call {
  readonly setup: CallSetup
  readonly subscriber: Subscriber<unknown>
  /** Whether this call retries an earlier call that was shed or timed out. */
  readonly isRetry: boolean
  /** How long earlier calls from the same handler have waited for this service. */
  readonly priorMs: number
  /**
   * The subscriber's async context. Values are emitted in it, because the code that delivers them
   * may be running in another caller's context.
   */
  readonly context: Context
  /** The encoded request. Released when the first value arrives. */
  request: EncodedMessage | undefined
  /** The association with the current provider. `id` identifies the call to that provider. */
  association: Association | undefined
  id = 0
  /**
   * The provider that may have run the call. Kept after the call ends, and undefined while it
   * waits.
   */
  takenBy: Association | undefined
  /** The provider chosen for a `oneOf` call. Only the router sets it. */
  placement: Placement | undefined
  /** The error from losing an earlier provider, which may have run the call. */
  loss: ClusterError | undefined
  received = 0
  /** Whether a received value reported an error, according to `CallPolicy.isFailure`. */
  hasFailed = false
  /** The result reported to the subscriber. Stays `cancelled` if it unsubscribes first. */
  outcome: 'cancelled' | 'succeeded' | ClusterError = 'cancelled'
  readonly #parts: CallParts
  readonly #isRequest: boolean
  #state: CallState = 'waiting'
  #timer: Unsubscribable | undefined
  #timerStartMs = 0
  /** Whether the timeout has only just started, so that `waitedMs` can skip reading the clock. */
  #isNew = false
  /** The last provider that the call was sent to. */
  #provider: Association | undefined
  #backlog: CellQueue | undefined
  /**
   * The backpressure valves that can pause this stream: its own, and that of any served stream that
   * forwards its values. Set when the first value arrives.
   */
  #valves: readonly OpenValve[] | undefined
  /** The fragments received so far of a large value. */
  #pieces: { readonly all: Uint8Array[]; bytes: number } | undefined
  #receivedBytes = 0
  #consumed = 0
  #consumedBytes = 0
  #limit: number
  #byteLimit: number
  /** The error that ended the call. Undefined if it completed normally. */
  #error: ClusterError | undefined
  /** Whether the call is emitting, or waiting for a time slice to do so. */
  #isBusy = false
  /** The argument for `#emitCell`, kept in a field to avoid one closure per value. */
  #cell: Bytes | undefined

  constructor(
    setup: CallSetup,
    subscriber: Subscriber<unknown>,
    request: EncodedMessage,
    parts: CallParts,
  ) {
    this.setup = setup
    this.subscriber = subscriber
    this.request = request
    this.#parts = parts
    this.#isRequest = setup.service.kind === 'request'
    this.context = contextOf(setup)
    this.#limit = setup.demand
    this.#byteLimit = setup.demandBytes
    this.priorMs = setup.childCalls?.waitedMs ?? 0
    this.isRetry = setup.history?.wasTooLate === true
    if (setup.history !== undefined) setup.history.wasTooLate = false
    setup.meter?.wait(1)
  }

  get state(): CallState {
    return this.#state
  }

  get wasSent(): boolean {
    return this.#provider !== undefined
  }

  /** Whether the call may be shed under overload. A call addressed to a pid is never shed. */
  get isSheddable(): boolean {
    const { target, timeoutMs, policy } = this.setup
    return typeof target !== 'number' && timeoutMs < Infinity && policy?.isSheddable !== false
  }

  /** How much of the call's timeout has elapsed. */
  get waitedMs(): number {
    return this.#isNew ? 0 : this.#scheduler.now() - this.#timerStartMs
  }

  /**
   * Passes the call to the router to find a provider. Starts the timeout unless it is already
   * running.
   */
  wait(router: { route(call: Call): void }): void {
    this.#enter('waiting')
    this.takenBy = undefined
    this.#isNew = this.#timer === undefined
    if (this.#isNew) {
      const { deadlines, onTimeout } = this.#parts
      const nowMs = (this.#timerStartMs = this.#scheduler.now())
      this.#timer = deadlines.after(
        this.#scheduler,
        this.setup.timeoutMs,
        () => onTimeout(this),
        nowMs,
      )
    }
    router.route(this)
    this.#isNew = false
  }

  /** Cancels the timeout. If the call has to wait again, the timeout restarts from zero. */
  stopTimeout(): void {
    this.#timer?.unsubscribe()
    this.#timer = undefined
  }

  open(association: Association, id: number): void {
    this.#enter('sent')
    const { service, demand, demandBytes, headers, channel, policy, timeoutMs } = this.setup
    const graceMs = policy?.providerGraceMs ?? this.setup.graceMs
    this.association = this.takenBy = this.#provider = association
    this.id = id
    traceProvider(this.subscriber, association.pid)
    this.#pieces = undefined
    // Send no deadline for a plain stream, whose timeout ends as soon as the provider reads `open`.
    const hasBudget = this.isSheddable && (this.#isRequest || policy !== undefined)
    const leftMs = hasBudget ? Math.max(0, timeoutMs - this.waitedMs) : 0
    const budgetMs = Math.round(leftMs - Math.min(association.window.roundTripMs, leftMs / 4))
    const extra = hasBudget ? budgetMs : channel
    const fields = [MESSAGE.open, id, demand, demandBytes, service.wire, graceMs, headers, extra]
    if (extra === undefined) fields.pop()
    association.send(hasBudget && this.isRetry ? [...fields, true] : fields, this.request)
  }

  accept(): void {
    this.#enter('running')
    this.stopTimeout()
  }

  /** Ends the stream once the values already received have been emitted. */
  end(error?: ClusterError): void {
    this.#error = error
    this.leave()
    const { history } = this.setup
    if (
      history !== undefined &&
      (error?.code === 'OVERLOADED' || error?.code === 'REQUEST_TIMEOUT')
    ) {
      history.wasTooLate = true
    }
    this.#drain(this.received === 0 || this.#isRequest)
  }

  /** Ends the call without notifying the subscriber. */
  leave(): void {
    this.#enter('ended')
    this.stopTimeout()
  }

  /** Errors the subscriber immediately, skipping any buffered values. */
  fail(error: ClusterError): void {
    this.outcome = error
    this.subscriber.error(withService(error, this.setup.service.name))
  }

  /** Stores one fragment of a large value. @returns the bytes received so far */
  addPiece(piece: Uint8Array): number {
    this.#pieces ??= { all: [], bytes: 0 }
    this.#pieces.all.push(piece)
    return (this.#pieces.bytes += piece.length)
  }

  takePieces(): Bytes {
    const memory = Buffer.concat(this.#pieces?.all ?? [])
    this.#pieces = undefined
    return { memory, start: 0, end: memory.length }
  }

  /**
   * Emits or buffers received values.
   * @returns false if the provider sent more than was requested
   */
  receive(cells: readonly Bytes[]): boolean {
    // Check against the current limits. Emitting may raise them, but the provider cannot have known
    // that.
    const limit = this.#limit
    const byteLimit = this.#byteLimit
    const { slicer } = this.#parts
    if (cells.length > 0 && !this.#isRequest) this.#valves ??= this.#findValves()
    const wasBusy = this.#isBusy
    const isFree = !wasBusy && cells.length > 0 && this.#mayEmit && !this.#backlog?.length
    let isDirect = isFree && slicer.begin()
    let isWithinDemand = true
    this.#isBusy = true
    for (const cell of cells) {
      isWithinDemand = this.received < limit && this.#receivedBytes < byteLimit
      if (!isWithinDemand) break
      this.received++
      this.#receivedBytes += cell.end - cell.start
      this.request = undefined
      isDirect &&= this.#mayEmit
      if (isDirect) isDirect = this.#emit(cell)
      // Buffer a reply without copying it, since it waits only until the end of its packet.
      else if (this.#isRequest) (this.#backlog ??= new CellQueue()).share(cell)
      else (this.#backlog ??= new CellQueue()).push(cell)
    }
    this.#isBusy = wasBusy
    this.#drain(true)
    return isWithinDemand
  }

  /** Returns the error for a provider that violates the protocol or the schema. */
  invalid(problem: string, issues?: readonly string[]): ClusterError {
    const message = `${quoteService(this.setup.service)} on peer ${this.#provider?.pid} ${problem}`
    return new ClusterError('REPLY_INVALID', message, { issues })
  }

  get #scheduler(): SchedulerLike {
    return this.setup.scheduler ?? this.#parts.scheduler
  }

  #enter(state: CallState): void {
    const wasWaiting = this.#state === 'waiting'
    if (wasWaiting !== (state === 'waiting')) this.setup.meter?.wait(wasWaiting ? -1 : 1)
    this.#state = state
  }

  /**
   * Whether values may be emitted now. A reply waits for the `end` message in the same packet, or
   * unsubscribing at the reply would send a needless `cancel`.
   */
  get #mayEmit(): boolean {
    return this.#isRequest ? this.#state === 'ended' : this.#closedValve === undefined
  }

  get #closedValve(): OpenValve | undefined {
    if (this.#valves !== undefined)
      for (const valve of this.#valves) if (valve.isPaused) return valve
    return undefined
  }

  #findValves(): readonly OpenValve[] {
    // Skip the search for protocols built on streams, which never relay a stream.
    if (this.setup.policy !== undefined) return []
    const valves = valvesOf(this.subscriber, this.setup.valve)
    for (const { waiting } of valves) this.subscriber.add(() => waiting.delete(this.#onValve))
    return valves
  }

  readonly #onValve = (): void => this.#drain(false)

  /**
   * Emits the buffered values, and then the end of the stream.
   *
   * @param isNew false when resuming interrupted work, which need not queue behind other work
   */
  #drain(isNew: boolean): void {
    if (this.#isBusy || this.subscriber.closed) return
    if (!this.#backlog?.length) {
      if (this.#state !== 'ended') return
    } else if (!this.#mayEmit) return void this.#closedValve?.waiting.add(this.#onValve)
    const { slicer, deferred } = this.#parts
    if (isNew ? slicer.begin() : !slicer.isOver) return this.#emitRest()
    this.#isBusy = true
    const resume = (): boolean => {
      this.#emitRest()
      return true
    }
    // Give a stream with backpressure its own task, so that its consumer's microtasks have time to
    // run.
    if (!this.#valves?.length) deferred.push(resume)
    else slicer.defer(resume)
  }

  #emitRest(): void {
    const { subscriber } = this
    this.#isBusy = true
    while (this.#backlog?.length && this.#mayEmit && !subscriber.closed) {
      if (!this.#emit(this.#backlog.shift())) break
    }
    this.#isBusy = false
    if (this.#backlog?.length) return this.#drain(false)
    if (this.#state !== 'ended' || subscriber.closed) return
    const error = this.#error
    this.outcome = 'succeeded'
    this.context.runInAsyncScope(() => (error ? this.fail(error) : subscriber.complete()))
    this.#parts.slicer.spend()
  }

  /** Emits one value. @returns whether the time slice allows another */
  #emit(cell: Bytes): boolean {
    this.#cell = cell
    this.context.runInAsyncScope(this.#emitCell)
    this.#cell = undefined
    return this.#parts.slicer.spend()
  }

  readonly #emitCell = (): void => {
    const { subscriber } = this
    const cell = this.#cell as Bytes
    if (subscriber.closed) return
    const msg = tryDecode(this.#parts.codec, cell)
    if (msg instanceof NotDecodableError) {
      return this.fail(this.invalid(`sent an undecodable value: ${msg.message}`))
    }
    if (this.#isRequest) {
      const { pid, incarnation } = this.#provider as Association
      return subscriber.next({ pid, incarnation, msgId: this.id, re: this.id, msg })
    }
    const decoded = (this.setup.decode as Decode<unknown>)(msg)
    if (!('value' in decoded)) {
      const { issues } = decoded
      this.hasFailed = true
      return this.fail(
        this.invalid(`sent a value that does not match its schema: ${issues[0]}`, issues),
      )
    }
    subscriber.next(decoded.value)
    this.#consume(cell.end - cell.start)
  }

  /** Counts a consumed value, and requests more once a quarter of the demand is used. */
  #consume(bytes: number): void {
    const { demand, demandBytes } = this.setup
    const limit = ++this.#consumed + demand
    const byteLimit = (this.#consumedBytes += bytes) + demandBytes
    if (limit - this.#limit < demand / 4 && byteLimit - this.#byteLimit < demandBytes / 4) return
    this.#limit = limit
    this.#byteLimit = byteLimit
    this.association?.send([MESSAGE.demand, this.id, limit, byteLimit])
  }
}

function contextOf({ service, policy }: CallSetup): Context {
  if (policy?.needsContext === false) return ANY_CONTEXT
  return service.kind === 'request' ? contextForOneRun() : currentContext()
}
