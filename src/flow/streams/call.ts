/** The subscriber's end of one stream: emits its values, and renews the demand. */
import type { Subscriber, Unsubscribable } from 'rxjs'
import { ClusterError } from '../../model/cluster-error.ts'
import type { Decode } from '../../operators/internal/decode-with.ts'
import type { EncodedMessage } from '../../ports/codec.ts'
import type { FlowRequest } from '../../ports/flow-port.ts'
import { currentContext } from '../../ports/subscriber-context.ts'
import type { Association } from '../association/association.ts'
import { type Bytes, type CellCodec, CellQueue } from '../association/cells.ts'
import { MESSAGE, tryDecode } from '../association/packet.ts'
import type { OpenValve } from './valve.ts'

/** A call, as the application has described it. */
export interface CallSetup extends FlowRequest {
  /** Undefined for a request, which emits its one value as an envelope. */
  readonly decode: Decode<unknown> | undefined
  readonly demand: number
  readonly demandBytes: number
  readonly graceMs: number
  readonly valve: OpenValve | undefined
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
  timer: Unsubscribable | undefined
  /** Why an earlier provider, which may have run it, is gone. */
  loss: ClusterError | undefined
  received = 0
  /** Of the subscription. A packet or a valve may have the `AsyncLocalStorage` of another caller. */
  readonly context = currentContext()
  readonly #codec: CellCodec
  #provider: Association | undefined
  #backlog: CellQueue | undefined
  #receivedBytes = 0
  #consumed = 0
  #consumedBytes = 0
  #limit: number
  #byteLimit: number
  #end: { readonly error: ClusterError | undefined } | undefined
  #isEmitting = false

  constructor(
    setup: CallSetup,
    subscriber: Subscriber<unknown>,
    request: EncodedMessage,
    codec: CellCodec,
  ) {
    this.setup = setup
    this.subscriber = subscriber
    this.request = request
    this.#codec = codec
    this.#limit = setup.demand
    this.#byteLimit = setup.demandBytes
    if (setup.valve !== undefined) subscriber.add(() => setup.valve?.waiting.delete(this.#drain))
  }

  open(association: Association, id: number): void {
    const { name, demand, demandBytes, graceMs, headers } = this.setup
    this.association = this.#provider = association
    this.id = id
    association.send([MESSAGE.open, id, demand, demandBytes, name, graceMs, headers], this.request)
  }

  /** @returns false if the values exceed the demand */
  receive(cells: readonly Bytes[]): boolean {
    // The demand that these values renew cannot have reached their sender.
    const [limit, byteLimit] = [this.#limit, this.#byteLimit]
    this.#isEmitting = true
    const take = (cell: Bytes): boolean => {
      if (this.received >= limit || this.#receivedBytes >= byteLimit) return false
      this.received++
      this.#receivedBytes += cell.end - cell.start
      this.request = undefined
      if (this.#mayEmit && (this.#backlog?.length ?? 0) === 0) this.#emit(cell)
      else (this.#backlog ??= new CellQueue()).push(cell)
      return true
    }
    let isWithinDemand = true
    this.context.runInAsyncScope(() => (isWithinDemand = cells.every(take)))
    this.#isEmitting = false
    this.#drain()
    return isWithinDemand
  }

  /** Ends the stream after the values that have arrived. */
  end(error?: ClusterError): void {
    this.#end = { error }
    this.timer?.unsubscribe()
    this.#drain()
  }

  /** Returns the error for a provider that breaks the protocol or the schema. */
  invalid(problem: string, issues?: readonly string[]): ClusterError {
    const message = `${this.setup.name} of peer ${this.#provider?.pid} ${problem}`
    return new ClusterError('REPLY_INVALID', message, { issues })
  }

  /** A reply waits for the end, which is in the same packet: unsubscribing would send `cancel`. */
  get #mayEmit(): boolean {
    const { decode, valve } = this.setup
    return decode === undefined ? this.#end !== undefined : valve?.isPaused !== true
  }

  readonly #drain = (): void => {
    if (this.#isEmitting || (this.#end === undefined && !this.#backlog?.length)) return
    this.context.runInAsyncScope(() => this.#emitRest())
  }

  #emitRest(): void {
    const backlog = this.#backlog
    this.#isEmitting = true
    while (this.#backlog?.length && this.#mayEmit) this.#emit(this.#backlog.shift())
    this.#isEmitting = false
    if (this.subscriber.closed) return
    if (backlog?.length) this.setup.valve?.waiting.add(this.#drain)
    else if (this.#end?.error !== undefined) this.subscriber.error(this.#end.error)
    else if (this.#end !== undefined) this.subscriber.complete()
  }

  #emit(cell: Bytes): void {
    const { subscriber } = this
    if (subscriber.closed) return
    const msg = tryDecode(this.#codec, cell)
    if (msg instanceof Error) {
      return subscriber.error(this.invalid(`has an undecodable value: ${msg.message}`))
    }
    if (this.setup.decode === undefined) {
      const { pid, incarnation } = this.#provider as Association
      return subscriber.next({ pid, incarnation, msgId: this.id, re: this.id, msg })
    }
    const decoded = this.setup.decode(msg)
    if (!('value' in decoded)) {
      const { issues } = decoded
      return subscriber.error(this.invalid(`does not match its schema: ${issues[0]}`, issues))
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
