/**
 * The provider's end of one stream: buffers encoded values, and sends as many as the subscriber
 * allows.
 */
import { Observable, type Unsubscribable, UnsubscriptionError } from 'rxjs'
import type { ChurnMap } from '../../../../common/base/churn-map.ts'
import type { ReplyError } from '../../../../common/model/envelope.ts'
import type { Pausable } from '../../../../operators/bounded-merge-map.ts'
import { CallContext } from '../../../../common/handlers/handler-context.ts'
import { type Association, PEER_BYTES_MAX, type Writer } from '../../association/association.ts'
import { type Bytes, type CellCodec, CellQueue, copyOf } from '../../association/cells.ts'
import {
  type Fields,
  MESSAGE,
  PACKET_BYTES,
  PACKET_VALUES,
  type PacketWriter,
} from '../../association/packet.ts'
import type { FlowCounters } from '../../counters.ts'
import type { currentContext } from '../../../../common/runtime/subscriber-context.ts'
import type { TimeSlicer } from '../../time-slicer.ts'
import { replyErrorOf } from '../shared/handler-error.ts'
import { adviceForFullBuffer } from '../shared/relay.ts'
import type { ServiceId } from '../shared/service-id.ts'
import type { Demand } from './source.ts'
import { OpenValve } from '../shared/valve.ts'

/**
 * A stream of up to this many bytes in total is a small reply, which may bypass a full send window.
 */
const SMALL_BYTES = 8 * 1024
/**
 * While fewer than this many bytes are buffered for a peer, the next value to send is queued
 * without being copied.
 */
const UNCOPIED_BYTES_MAX = 4 * 1024

/**
 * How a stream buffers the values that an Observable emits faster than the subscriber requests
 * them.
 */
export interface Buffering {
  readonly bufSize: number
  readonly bufBytes: number
  readonly overflow: 'error' | 'drop-oldest' | 'drop-newest' | { readonly pause: Pausable }
}

export const DEFAULT_BUFFERING: Buffering = {
  bufSize: 5_000,
  bufBytes: 8 * 2 ** 20,
  overflow: 'error',
}

/** The state shared by all streams served to one peer. */
export interface ServedPeer {
  readonly association: Association
  readonly codec: CellCodec
  readonly counters: FlowCounters
  readonly slicer: TimeSlicer
  readonly streams: ChurnMap<number, ServedStream>
  /** The number of streams for each service. */
  readonly counts: Map<string, number>
  /** The total bytes buffered by all streams to this peer. */
  bytes: number
  lastOpened: number
}

export interface ServedSetup {
  readonly id: number
  readonly graceMs: number
  readonly waitsIfBusy: boolean
  readonly kind: ServiceId['kind']
  readonly buffering: Buffering
  /** The async context in which the source is torn down. */
  readonly context: ReturnType<typeof currentContext>
  readonly onReleased: () => void
  /** Called when the handler has ended. For a request, this may be before its reply is sent. */
  readonly onSettled: () => void
  /** Called if the stream is closed while its handler is still running. */
  readonly onAbandoned: () => void
}

/** One stream served to a subscriber. Its completion or error is sent after its buffered values. */
export class ServedStream implements Writer, Demand {
  isQueued = false
  /** Whether the stream's handler has been called. */
  isStarted = false
  pull: (() => void) | undefined
  /** The subscription to the handler's values. */
  source: Unsubscribable | undefined
  /**
   * Called for each error. `isLate` means that the stream had ended, so the subscriber is not
   * notified.
   */
  onFailed: ((error: unknown, isLate: boolean) => void) | undefined
  /**
   * How the stream ended. Stays `cancelled` unless the source completes or fails, or the call is
   * shed.
   */
  outcome: 'cancelled' | 'succeeded' | { readonly error: unknown } = 'cancelled'
  readonly context = new CallContext()
  readonly setup: ServedSetup
  readonly #peer: ServedPeer
  readonly #queue = new CellQueue()
  readonly #isRequest: boolean
  #phase: 'running' | 'ending' | 'ended' | 'released' = 'running'
  #error: ReplyError | undefined
  /** The reason passed to `stopSource`, if the provider has aborted the stream. */
  #abortion: string | undefined
  #mustAccept = false
  #isAcceptedFirst = false
  #limit = 0
  #byteLimit = 0
  #sent = 0
  #sentBytes = 0
  /** The unsent remainder of a large value that is being sent in fragments. */
  #rest: Bytes | undefined
  #paused: Unsubscribable | undefined
  #relayValve: OpenValve | undefined
  /**
   * The number of things that must end before the call's slot is freed: the stream itself, and each
   * pending promise of the handler.
   */
  #unsettled = 1

  constructor(peer: ServedPeer, setup: ServedSetup) {
    this.#peer = peer
    this.setup = setup
    this.#isRequest = setup.kind === 'request'
  }

  get slicer(): TimeSlicer {
    return this.#peer.slicer
  }

  /**
   * Whether to pull another value from an iterator. Reads at most one packet ahead, and never more
   * than the subscriber requested.
   */
  get wantsMore(): boolean {
    const { length, bytes } = this.#queue
    if (this.#isBeyondDemand || length >= PACKET_VALUES || bytes >= PACKET_BYTES) return false
    return length === 0 || this.#peer.bytes < PEER_BYTES_MAX / 2
  }

  get isSmall(): boolean {
    return this.#sentBytes + this.#queue.bytes <= SMALL_BYTES
  }

  get queuedBytes(): number {
    return this.#queue.bytes
  }

  get hasSent(): boolean {
    return this.#sent > 0
  }

  get isRunning(): boolean {
    return this.#phase === 'running'
  }

  /** Whether the stream's handler has ended. */
  get hasSettled(): boolean {
    return this.#unsettled <= 0
  }

  relayValve(): OpenValve | undefined {
    if (this.setup.buffering.overflow !== 'error' || this.#isRequest) return undefined
    return (this.#relayValve ??= new OpenValve())
  }

  hold(): () => void {
    this.#unsettled++
    return () => this.#settle()
  }

  /** Notifies the subscriber that the stream is accepted, even if no value follows soon. */
  accept(): void {
    if (this.#phase !== 'running' || this.#sent > 0) return
    this.#mustAccept = true
    this.#peer.association.schedule(this)
  }

  start(source: Observable<unknown>): void {
    // Store the subscriber before subscribing, so that a source that emits synchronously can be
    // stopped.
    new Observable((subscriber) => void source.subscribe((this.source = subscriber))).subscribe({
      next: (value) => this.next(value),
      error: (error: unknown) => this.fail(error),
      complete: () => this.complete(),
    })
    // Unsubscribe if the handler ended its own call before it returned the source.
    if (!this.isRunning) this.#unsubscribe()
  }

  /** Ends the stream with the error of its handler. */
  fail(error: unknown): void {
    if (this.#phase !== 'running') return
    this.outcome = { error }
    this.#error = replyErrorOf(error, this.#peer.association.carrier.limits)
    this.#end()
    this.onFailed?.(error, false)
  }

  demand(limit: number, byteLimit: number): void {
    this.#limit = Math.max(this.#limit, limit)
    this.#byteLimit = Math.max(this.#byteLimit, byteLimit)
    this.written()
  }

  /** Tears down the source. The subscriber gets the values emitted so far, and then `PEER_DOWN`. */
  stopSource(reason: string): void {
    if (this.#phase !== 'running') return
    this.#abortion = reason
    this.#end()
    this.#tearDown()
  }

  /** Fails the stream immediately, unless it has finished and is about to send its own `end`. */
  abort({ code, message }: ReplyError): void {
    if (this.#phase === 'ending' && this.#sent + this.#queue.length <= this.#limit) return
    this.release([MESSAGE.end, this.setup.id, this.#sent, code, message])
  }

  /** Ends the stream immediately. @param last a final message to send to the subscriber */
  release(last?: Fields): void {
    const phase = this.#phase
    if (phase === 'released') return
    this.#phase = 'released'
    this.#peer.streams.delete(this.setup.id)
    this.#peer.bytes -= this.#queue.bytes
    this.#queue.clear()
    this.#rest = undefined
    if (last !== undefined && phase !== 'ended') this.#peer.association.send(last)
    if (phase === 'running') this.#tearDown()
    this.#resume()
    this.setup.onReleased()
    if (phase === 'running' || !this.#isRequest) this.#settle()
    if (!this.hasSettled) this.setup.onAbandoned()
  }

  /** Treats the handler as ended, and so frees its slot, although it has not settled. */
  stopWaiting(): void {
    this.#unsettled = 1
    this.#settle()
  }

  write(packet: PacketWriter): void {
    if (this.#phase === 'released') return
    if (this.#rest === undefined) this.#writeValues(packet)
    if (this.#rest !== undefined) this.#writePart(packet, this.#rest)
    if (this.#phase !== 'ending' || this.#queue.length > 0 || this.#rest !== undefined) return
    this.#writeEnd(packet)
    this.#phase = 'ended'
  }

  written(): void {
    if (this.#phase === 'ended') return this.release()
    if (this.#canSend || this.#rest !== undefined) this.#peer.association.schedule(this)
    if (this.#paused !== undefined && !this.#isFull(this.#relayValve ? 0.25 : 0.5)) this.#resume()
    this.pull?.()
  }

  #writeValues(packet: PacketWriter): void {
    const { association, codec, counters } = this.#peer
    if (this.#mustAccept || this.#canSend)
      packet.message([MESSAGE.values, this.setup.id, this.#sent])
    this.#mustAccept = false
    while (this.#canSend) {
      const cell = this.#shift()
      const bytes = cell.end - cell.start
      this.#sent++
      this.#sentBytes += bytes
      counters.valuesSent++
      if (association.window.isTooLarge(bytes)) {
        this.#rest = cell
        return
      }
      packet.value(cell)
      codec.recycle(cell)
      if (packet.isFull) return
    }
  }

  #writePart(packet: PacketWriter, { memory, start, end }: Bytes): void {
    const partEnd = Math.min(end, start + PACKET_BYTES)
    packet.message([MESSAGE.part, this.setup.id, partEnd === end])
    packet.bytes({ memory, start, end: partEnd })
    this.#rest = partEnd === end ? undefined : { memory, start: partEnd, end }
  }

  #writeEnd(packet: PacketWriter): void {
    const { id } = this.setup
    if (this.#abortion !== undefined) return packet.message([MESSAGE.abort, id, this.#abortion])
    if (this.#error === undefined) return packet.message([MESSAGE.end, id, this.#sent])
    const { code, message, ...rest } = this.#error
    // Copy the value out of the codec's buffer, because `message` encodes the fields before it
    // writes the value.
    const value = Object.keys(rest).length > 0 ? copyOf(this.#peer.codec.encode(rest)) : undefined
    packet.message([MESSAGE.end, id, this.#sent, code, message], value)
  }

  get #canSend(): boolean {
    return this.#queue.length > 0 && this.#sent < this.#limit && this.#sentBytes < this.#byteLimit
  }

  get #isBeyondDemand(): boolean {
    const { length, bytes } = this.#queue
    return this.#sent + length >= this.#limit || this.#sentBytes + bytes >= this.#byteLimit
  }

  /**
   * The limit on the bytes buffered for the peer. A stream with a slow subscriber gets only three
   * quarters, so that it cannot cause a stream that keeps up to fail.
   */
  get #peerBytesMax(): number {
    return this.#isBeyondDemand ? 0.75 * PEER_BYTES_MAX : PEER_BYTES_MAX
  }

  #isFull(share: number): boolean {
    const { bufSize, bufBytes } = this.setup.buffering
    const { length, bytes } = this.#queue
    if (length === 0) return false
    if (this.#sent + length - this.#limit >= share * bufSize) return true
    return bytes >= share * bufBytes || this.#peer.bytes >= share * this.#peerBytesMax
  }

  /** Queues a value. */
  next(value: unknown): void {
    if (this.pull === undefined && this.#isFull(1) && !this.#makeRoom()) return
    const { association, codec } = this.#peer
    const cell = codec.tryEncode(value, association.carrier.limits)
    if (this.#phase !== 'running') return
    if ('reason' in cell) return this.failToSend(`${cell.reason} (${cell.detail})`)
    const isNext = this.#queue.length === 0 && this.#sent < this.#limit
    if (this.#isRequest || (isNext && this.#peer.bytes < UNCOPIED_BYTES_MAX))
      this.#queue.share(cell)
    else this.#queue.push(cell)
    this.#peer.bytes += cell.end - cell.start
    if (this.#canSend) association.schedule(this)
    if (this.#sent === 0 && !this.#isRequest && !this.isSmall) this.#acceptFirst()
    if (this.#relayValve !== undefined && this.#isFull(0.5))
      this.#paused ??= this.#relayValve.pause()
  }

  failToSend(problem: string): void {
    const code = this.#isRequest ? 'REPLY_NOT_SENT' : 'NOT_DELIVERED'
    this.#giveUp(code, `a value was not sent: ${problem}`)
  }

  /**
   * Accepts the stream in a separate message, because a large first value could arrive after the
   * timeout.
   */
  #acceptFirst(): void {
    if (this.#isAcceptedFirst) return
    this.#isAcceptedFirst = true
    this.#peer.association.send([MESSAGE.values, this.setup.id, 0])
  }

  /** Applies the `overflow` option to a full buffer. @returns whether to keep the new value */
  #makeRoom(): boolean {
    const { overflow } = this.setup.buffering
    if (typeof overflow === 'object' && !this.#isFull(2)) {
      this.#paused ??= overflow.pause.pause()
      return true
    }
    if (overflow === 'drop-oldest') {
      for (; this.#isFull(1); this.#peer.counters.valuesDropped++) this.#shift()
      return true
    }
    if (overflow === 'drop-newest') this.#peer.counters.valuesDropped++
    else {
      const { length, bytes } = this.#queue
      const advice =
        this.#peer.bytes >= this.#peerBytesMax
          ? `all streams to one node share ${this.#peerBytesMax / 2 ** 20} MiB of buffer space, ` +
            'so emit less data at once'
          : adviceForFullBuffer(this.#relayValve !== undefined)
      this.#giveUp(
        'BUFFER_FULL',
        `the buffer for the subscriber is full (values: ${length}, bytes: ${bytes}): ${advice}`,
      )
    }
    return false
  }

  #shift(): Bytes {
    const cell = this.#queue.shift()
    this.#peer.bytes -= cell.end - cell.start
    return cell
  }

  #giveUp(code: string, message: string): void {
    this.fail(Object.assign(new Error(message), { code }))
    this.#tearDown()
  }

  /** Ends the stream after its queued values. */
  complete(): void {
    if (this.#phase === 'running') this.outcome = 'succeeded'
    this.#end()
  }

  #end(): void {
    if (this.#phase !== 'running') return
    this.#phase = 'ending'
    this.context.end(false)
    this.#peer.association.schedule(this)
    if (this.#isRequest) this.#settle()
  }

  #tearDown(): void {
    this.setup.context.runInAsyncScope(() => {
      // Abort first, so that a generator's `finally` sees the aborted signal.
      this.context.abort()
      this.#unsubscribe()
    })
  }

  #unsubscribe(): void {
    try {
      this.source?.unsubscribe()
    } catch (thrown) {
      const errors = thrown instanceof UnsubscriptionError ? thrown.errors : [thrown]
      for (const error of errors) this.onFailed?.(error, true)
    }
  }

  #settle(): void {
    if (--this.#unsettled === 0) this.setup.onSettled()
  }

  #resume(): void {
    const paused = this.#paused
    this.#paused = undefined
    paused?.unsubscribe()
  }
}
