/** The subscriber's end of one stream: emits its values, and renews the demand. */
import type { Subscriber, Unsubscribable } from 'rxjs'
import { ClusterError } from '../../model/cluster-error.ts'
import type { Pid } from '../../model/pid.ts'
import type { Decode } from '../../messaging/decode-with.ts'
import type { EncodedMessage } from '../../ports/codec.ts'
import type { FlowRequest } from '../../ports/flow-port.ts'
import {
  ANY_CONTEXT,
  type Context,
  contextForOneRun,
  currentContext,
} from '../../ports/subscriber-context.ts'
import type { Association } from '../association/association.ts'
import { type Bytes, type CellCodec, CellQueue } from '../association/cells.ts'
import { MESSAGE, tryDecode } from '../association/packet.ts'
import type { CallMeter } from '../call-meters.ts'
import type { Pace, PacedQueue } from '../pace.ts'
import type { Offer } from './balancer.ts'
import type { OpenValve } from './valve.ts'

/** How often an idempotent call may be started, unless it says otherwise. */
export const ATTEMPTS_MAX = 3

/** Formats a service's name for a message: `stream ticks` becomes `stream "ticks"`. */
export function quoteService(name: string): string {
  return name.replace(/^(stream|request) (.*)$/s, '$1 "$2"')
}

/** What the attempts of one call share, also across the retries of `request`. */
export interface Attempts {
  /** How often it may still be started. */
  left: number
  /** The providers at which it has failed. */
  tried?: Set<Pid>
}

/** A call, as the application has described it. */
export interface CallSetup extends FlowRequest {
  readonly timeoutMs: number
  readonly idempotent: boolean
  readonly attempts: Attempts
  /** Undefined for a request, which emits its one value as an envelope. */
  readonly decode: Decode<unknown> | undefined
  readonly demand: number
  readonly demandBytes: number
  readonly graceMs: number
  readonly valve: OpenValve | undefined
  readonly followKey?: boolean | undefined
  /** For a request to the own pid: the channel of its handler, or '' for the node. */
  readonly channel?: string | undefined
  readonly policy?: CallPolicy | undefined
  /** A stream is counted here. Other calls have several attempts, which only note their waiting. */
  readonly meter: CallMeter | undefined
}

/** How the calls of a protocol on top of streams differ from those of `observe`. */
export interface CallPolicy {
  /** Whether an accepted stream outlasts `graceMs` while its provider is connected but busy. */
  readonly waitsIfBusy: boolean
  /** Whether `timeoutMs` limits only the search for a provider. */
  readonly outlastsTimeout: boolean
  /** Whether the subscriber relies on the context of its subscription. */
  readonly needsContext: boolean
  /** Returns whether an encoded value reports an error of the handler. */
  isFailure(cell: Bytes): boolean
}

/** What the calls of a node share. */
export interface CallParts {
  readonly codec: CellCodec
  readonly pace: Pace
  /** The calls that wait for time to emit. Many go in one task, so that what they send is batched. */
  readonly deferred: PacedQueue
}

/** It may be offered to several providers, one after another, until one has sent a value. */
export class Call {
  readonly setup: CallSetup
  readonly subscriber: Subscriber<unknown>
  /** Dropped with the first value. */
  request: EncodedMessage | undefined
  /** The provider that has it now, and its id there. */
  association: Association | undefined
  id = 0
  /** For `oneOf`: the chosen offer, when it was chosen, and when its first value came. */
  offer: Offer | undefined
  startMs = 0
  answeredMs: number | undefined
  stopFollowing: (() => void) | undefined
  /** Set until a provider has accepted a stream, or answered a request. */
  timer: Unsubscribable | undefined
  /** Why an earlier provider, which may have run it, is gone. */
  loss: ClusterError | undefined
  received = 0
  /** Whether a value was a failure, by the policy. */
  hasFailed = false
  /** The error that its subscriber has got, or `null` after completion. */
  ending: ClusterError | null | undefined
  /** Of the subscription. A packet or a valve may have the `AsyncLocalStorage` of another caller. */
  readonly context: Context
  readonly #parts: CallParts
  #provider: Association | undefined
  #backlog: CellQueue | undefined
  /** The first bytes of a value that comes in parts. */
  #pieces: { readonly all: Uint8Array[]; bytes: number } | undefined
  #receivedBytes = 0
  #consumed = 0
  #consumedBytes = 0
  #limit: number
  #byteLimit: number
  #end: { readonly error: ClusterError | undefined } | undefined
  /** Whether it is emitting, or waits for time to do so. */
  #isBusy = false
  #isWaiting = false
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
    this.context = contextOf(setup)
    this.#limit = setup.demand
    this.#byteLimit = setup.demandBytes
    if (setup.valve !== undefined) subscriber.add(() => setup.valve?.waiting.delete(this.#onValve))
  }

  /** Notes whether it waits for a provider. */
  setWaiting(isWaiting: boolean): void {
    if (isWaiting !== this.#isWaiting) this.setup.meter?.wait(isWaiting ? 1 : -1)
    this.#isWaiting = isWaiting
  }

  /** Gives the subscriber an error at once. */
  fail(error: ClusterError): void {
    this.ending = error
    this.subscriber.error(error)
  }

  open(association: Association, id: number): void {
    this.setWaiting(false)
    const { name, demand, demandBytes, graceMs, headers, channel } = this.setup
    const fields = [MESSAGE.open, id, demand, demandBytes, name, graceMs, headers]
    this.association = this.#provider = association
    this.id = id
    this.#pieces = undefined
    association.send(channel === undefined ? fields : [...fields, channel], this.request)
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
    const [limit, byteLimit] = [this.#limit, this.#byteLimit]
    const { pace } = this.#parts
    const wasBusy = this.#isBusy
    const isFree = !wasBusy && cells.length > 0 && this.#mayEmit && !this.#backlog?.length
    let isDirect = isFree && pace.begin()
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
      else if (this.setup.decode === undefined) (this.#backlog ??= new CellQueue()).share(cell)
      else (this.#backlog ??= new CellQueue()).push(cell)
    }
    this.#isBusy = wasBusy
    this.#drain(true)
    return isWithinDemand
  }

  /** Ends the stream after the values that have arrived. */
  end(error?: ClusterError): void {
    this.#end = { error }
    this.setWaiting(false)
    this.timer?.unsubscribe()
    this.#drain(this.received === 0 || this.setup.decode === undefined)
  }

  /** Returns the error for a provider that breaks the protocol or the schema. */
  invalid(problem: string, issues?: readonly string[]): ClusterError {
    const message = `${quoteService(this.setup.name)} on peer ${this.#provider?.pid} ${problem}`
    return new ClusterError('REPLY_INVALID', message, { issues })
  }

  /** A reply waits for the end, which is in the same packet: unsubscribing would send `cancel`. */
  get #mayEmit(): boolean {
    const { decode, valve } = this.setup
    return decode === undefined ? this.#end !== undefined : valve?.isPaused !== true
  }

  readonly #onValve = (): void => this.#drain(false)

  /** @param isNew false if it goes on with what it was doing, which need not queue behind others */
  #drain(isNew: boolean): void {
    if (this.#isBusy || this.subscriber.closed) return
    const { valve } = this.setup
    if (!this.#backlog?.length) {
      if (this.#end === undefined) return
    } else if (!this.#mayEmit) return void valve?.waiting.add(this.#onValve)
    const { pace, deferred } = this.#parts
    if (isNew ? pace.begin() : !pace.isOver) return this.#emitRest()
    this.#isBusy = true
    const resume = (): boolean => {
      this.#emitRest()
      return true
    }
    // The reader behind a valve works in microtasks, which only a task of its own leaves time for.
    if (valve === undefined) deferred.push(resume)
    else pace.defer(resume)
  }

  #emitRest(): void {
    const { subscriber } = this
    this.#isBusy = true
    while (this.#backlog?.length && this.#mayEmit && !subscriber.closed) {
      if (!this.#emit(this.#backlog.shift())) break
    }
    this.#isBusy = false
    if (this.#backlog?.length) return this.#drain(false)
    if (this.#end === undefined || subscriber.closed) return
    const { error } = this.#end
    this.ending = null
    this.context.runInAsyncScope(() => (error ? this.fail(error) : subscriber.complete()))
    this.#parts.pace.spend()
  }

  /** @returns whether there is time for another value */
  #emit(cell: Bytes): boolean {
    this.#cell = cell
    this.context.runInAsyncScope(this.#emitCell)
    this.#cell = undefined
    return this.#parts.pace.spend()
  }

  readonly #emitCell = (): void => {
    const { subscriber } = this
    const cell = this.#cell as Bytes
    if (subscriber.closed) return
    const msg = tryDecode(this.#parts.codec, cell)
    if (msg instanceof Error) {
      return this.fail(this.invalid(`sent an undecodable value: ${msg.message}`))
    }
    if (this.setup.decode === undefined) {
      const { pid, incarnation } = this.#provider as Association
      return subscriber.next({ pid, incarnation, msgId: this.id, re: this.id, msg })
    }
    const decoded = this.setup.decode(msg)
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

function contextOf({ decode, policy }: CallSetup): Context {
  if (policy?.needsContext === false) return ANY_CONTEXT
  return decode === undefined ? contextForOneRun() : currentContext()
}
