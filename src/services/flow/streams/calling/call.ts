/** The subscriber's end of one stream: emits its values, and renews the demand. */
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

/** What the calls of a node share. */
export interface CallParts {
  readonly codec: CellCodec
  readonly slicer: TimeSlicer
  /**
   * The calls that wait for time to emit. Many go in one task, so that what they send is batched.
   */
  readonly deferred: SlicedQueue
  readonly scheduler: SchedulerLike
  readonly deadlines: Deadlines
  readonly onTimeout: (call: Call) => void
}

/**
 * - `waiting`: no provider has it.
 * - `sent`: a provider has it, and has not accepted it. A refusal or a loss makes it wait again.
 * - `running`: the stream is accepted, so its timeout is over. A request skips this state.
 * - `ended`: nothing more will arrive, although values may still wait to be emitted.
 */
type CallState = 'waiting' | 'sent' | 'running' | 'ended'

/** It may be offered to several providers, one after another, until one has sent a value. */
export class Call {
  readonly setup: CallSetup
  readonly subscriber: Subscriber<unknown>
  /** Whether it repeats a call that was shed or has timed out. */
  readonly isRetry: boolean
  /** How long the earlier calls of its handler have waited for this service. */
  readonly priorMs: number
  /** The async context of the subscription. A packet or a valve may have that of another caller. */
  readonly context: Context
  /** Dropped with the first value. */
  request: EncodedMessage | undefined
  /** Its place among the calls of this node, from 1. Only the router sets it. */
  serial = 0
  /** The provider that has it now, and its id there. */
  association: Association | undefined
  id = 0
  /** The provider that may have run it, also after its end. Undefined while it waits for one. */
  takenBy: Association | undefined
  /** For `oneOf`: the chosen offer. Only the router sets it. */
  placement: Placement | undefined
  /** Why an earlier provider, which may have run it, is gone. */
  loss: ClusterError | undefined
  received = 0
  /** Whether a value was a failure, by the policy. */
  hasFailed = false
  /** What its subscriber has been told. */
  outcome: 'cancelled' | 'succeeded' | ClusterError = 'cancelled'
  readonly #parts: CallParts
  readonly #isRequest: boolean
  #state: CallState = 'waiting'
  #timer: Unsubscribable | undefined
  #timerStartMs = 0
  /** Whether its timeout has only just begun, which saves reading the clock. */
  #isNew = false
  /** The last provider that has had it. */
  #provider: Association | undefined
  #backlog: CellQueue | undefined
  /** Those of a stream, from its first value on: its own, and that of a relay. */
  #valves: readonly OpenValve[] | undefined
  /** The first bytes of a value that comes in parts. */
  #pieces: { readonly all: Uint8Array[]; bytes: number } | undefined
  #receivedBytes = 0
  #consumed = 0
  #consumedBytes = 0
  #limit: number
  #byteLimit: number
  /** Why it has ended, unless it has completed. */
  #error: ClusterError | undefined
  /** Whether it is emitting, or waits for time to do so. */
  #isBusy = false
  /** The argument of `#emitCell`, which saves a closure per value. */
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

  /** Whether it may be refused for lack of time. A call by pid is always delivered. */
  get isSheddable(): boolean {
    const { target, timeoutMs, policy } = this.setup
    return typeof target !== 'number' && timeoutMs < Infinity && policy?.isSheddable !== false
  }

  /** How much of its timeout has passed. */
  get waitedMs(): number {
    return this.#isNew ? 0 : this.#scheduler.now() - this.#timerStartMs
  }

  /** Waits for a provider. A timeout that is running goes on. */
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

  /** If it has to wait again, it gets its whole timeout. */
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
    // The timeout of a plain stream ends when its provider reads `open`.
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

  /** Ends the stream after the values that have arrived. */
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

  /** Ends without telling the subscriber. */
  leave(): void {
    this.#enter('ended')
    this.stopTimeout()
  }

  /** Gives the subscriber an error at once. */
  fail(error: ClusterError): void {
    this.outcome = error
    this.subscriber.error(withService(error, this.setup.service.name))
  }

  /** Collects a value that comes in parts. @returns all its bytes so far */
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

  /** @returns false if the values exceed the demand */
  receive(cells: readonly Bytes[]): boolean {
    // The demand that these values renew cannot have reached their sender.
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
      // A reply waits only for the end of its packet.
      else if (this.#isRequest) (this.#backlog ??= new CellQueue()).share(cell)
      else (this.#backlog ??= new CellQueue()).push(cell)
    }
    this.#isBusy = wasBusy
    this.#drain(true)
    return isWithinDemand
  }

  /** Returns the error for a provider that breaks the protocol or the schema. */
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

  /** A reply waits for the end, which is in the same packet: unsubscribing would send `cancel`. */
  get #mayEmit(): boolean {
    return this.#isRequest ? this.#state === 'ended' : this.#closedValve === undefined
  }

  get #closedValve(): OpenValve | undefined {
    if (this.#valves !== undefined)
      for (const valve of this.#valves) if (valve.isPaused) return valve
    return undefined
  }

  #findValves(): readonly OpenValve[] {
    // A protocol on top of streams relays nothing.
    if (this.setup.policy !== undefined) return []
    const valves = valvesOf(this.subscriber, this.setup.valve)
    for (const { waiting } of valves) this.subscriber.add(() => waiting.delete(this.#onValve))
    return valves
  }

  readonly #onValve = (): void => this.#drain(false)

  /** @param isNew false if it goes on with what it was doing, which need not queue behind others */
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
    // The reader behind a valve works in microtasks, which only a task of its own leaves time for.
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

  /** @returns whether there is time for another value */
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

  /** Renews the demand once a quarter of it is consumed. */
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
