/**
 * Carries the bytes of one connection between the peer and a socket of libzmq.
 *
 *     peer ◄── outer ──► relay ◄── inner, on this host ──► DEALER
 *
 * The relay listens and the DEALER connects, once: no other process can reach libzmq. The bytes
 * stay encrypted.
 */
import { type Socket, createServer } from 'node:net'
import type { Frame } from '../../../../common/ports/transport.ts'
import { listenPrivately } from './inner-address.ts'
import { ReceiveWindow, type WindowLimits } from './receive-window.ts'
import { describeSilence } from '../../net/connection-limits.ts'
import { everyTick } from '../../net/shared-ticker.ts'
import { TickTimer } from '../../net/tick-timer.ts'
import type { ZmqTuning } from '../sockets.ts'
import { closeOf, ignoreErrors } from '../../net/socket-end.ts'
import { runtime } from '../../../../common/runtime/runtime.ts'

/**
 * The number of ticks in each of the relay's timeouts, which therefore last at least this many
 * event-loop iterations.
 */
const TICKS = 9
/**
 * How long the receive window may stay full, in addition to the time that a slow machine needs to
 * decrypt its content.
 */
const FULL_MS_MIN = 1_000
const DECRYPTED_BYTES_PER_MS = 40_000
/** How long one end has to read the last bytes, once the other has closed. */
const END_MS_MAX = 200
/** How long libzmq may take to close its end. */
const RELEASE_MS_MAX = 1_000

/**
 * The options for both sockets of a relay. They allow half-open connections, because the relay
 * closes each direction separately.
 */
export const RELAYED_SOCKET = { allowHalfOpen: true, noDelay: true } as const

/** The callbacks of a relay. */
export interface RelayHandler {
  /** Called when bytes have arrived from the peer. */
  progressed?(): void
  /** Called when the peer has read bytes that were queued for it. */
  drained?(): void
  /**
   * Called when the peer has exceeded a limit, with a phrase such as "sent a frame …". The handler
   * must close the DEALER and the relay.
   */
  failed(failure: string): void
}

/** The relay of one connection. */
export class Relay {
  /**
   * Resolves when both sockets are closed. If the peer closed first, libzmq has read all of its
   * data by then.
   */
  readonly closed: Promise<void>
  readonly #outer: Socket
  readonly #handler: RelayHandler
  readonly #window: ReceiveWindow
  readonly #server = createServer(RELAYED_SOCKET)
  readonly #stopTicks: () => void
  /**
   * The number of ticks since any byte arrived. The relay tracks silence itself, because libzmq
   * only notices whole parts, which a busy event loop forwards slowly.
   */
  #silentTicks = 0
  #inner: Socket | undefined
  #removeSocket: (() => void) | undefined
  #isClosing = false
  #fullTimer: TickTimer | undefined
  #closeTimer: TickTimer | undefined
  #pauseTimer: NodeJS.Timeout | undefined

  /** @param outer the socket to the peer, created with `RELAYED_SOCKET`. The relay closes it */
  constructor(outer: Socket, limits: WindowLimits, tuning: ZmqTuning, handler: RelayHandler) {
    this.#outer = ignoreErrors(outer)
    this.#handler = handler
    this.#window = new ReceiveWindow(limits)
    const silenceMs = tuning.heartbeatMs + tuning.heartbeatTimeoutMs
    this.#stopTicks = everyTick(Math.ceil(silenceMs / TICKS), () => {
      // Allow `TICKS` whole ticks of silence, not counting the tick in which the last byte arrived.
      if (this.#silentTicks++ === TICKS) this.#fail(describeSilence(silenceMs))
    })
    this.closed = this.#waitUntilClosed()
  }

  /**
   * Starts listening for the DEALER. Returns the endpoint that it must connect to, or undefined if
   * the relay has closed.
   *
   * @param greeting the first bytes that the DEALER will send, which the relay sends to the peer in
   *   advance
   * @throws Error from the system, such as `EMFILE`
   */
  async listen(greeting: Uint8Array): Promise<string | undefined> {
    const server = this.#server
    server.once('connection', (inner) => this.#join(inner, greeting.length))
    const { endpoint, remove } = await listenPrivately(server)
    server.on('error', ({ message }) => this.#fail(`cannot be relayed: ${message}`))
    this.#removeSocket = remove
    if (this.#outer.destroyed) return void this.#stopListening()
    this.#outer.write(greeting)
    // Start reading now, so that the peer's answer is already buffered when the DEALER connects.
    this.#outer.read(0)
    return endpoint
  }

  /**
   * Frees the window space of a frame that libzmq has delivered, and resumes reading if the window
   * was full.
   */
  received(frame: Frame): void {
    this.#window.release(frame)
    if (this.#fullTimer === undefined) return
    this.#fullTimer.cancel()
    this.#fullTimer = undefined
    this.#resume()
  }

  /** Stops reading from the peer for a time. A new pause replaces an earlier one. */
  pause(durationMs: number): void {
    if (this.#isClosing) return
    this.#outer.pause()
    runtime.clearTimeout(this.#pauseTimer)
    this.#pauseTimer = runtime.setTimeout(() => {
      this.#pauseTimer = undefined
      this.#resume()
    }, durationMs)
  }

  /**
   * Closes once the peer has read the last bytes of the DEALER, or after `lingerMs`. The caller
   * closes the DEALER.
   */
  close(lingerMs: number): void {
    if (this.#isClosing) return
    this.#isClosing = true
    if (lingerMs === 0) return void this.#outer.destroy()
    // Keep reading while closing. Unread bytes would make the system send a TCP reset, which could
    // discard BYE at the peer.
    this.#outer.resume()
    this.#closeTimer = new TickTimer(lingerMs, TICKS, () => this.#outer.destroy())
  }

  #stopListening(): void {
    if (this.#server.listening) this.#server.close()
    this.#removeSocket?.()
    this.#removeSocket = undefined
  }

  #join(inner: Socket, greetedBytes: number): void {
    const outer = this.#outer
    this.#stopListening()
    this.#inner = ignoreErrors(inner)
    inner.on('drain', () => this.#resume())
    // Close a TCP socket with a reset if possible, because TIME_WAIT would occupy a local port for
    // a minute.
    const isTcp = inner.localPort !== undefined
    inner.once('end', () =>
      isTcp && !inner.writableEnded ? inner.resetAndDestroy() : inner.destroy(),
    )
    inner.once('close', () => {
      outer.end()
      this.close(END_MS_MAX)
    })
    this.#pipeAfter(greetedBytes, inner)
    outer.on('drain', () => this.#handler.drained?.())
    outer.on('data', (bytes: Buffer) => this.#forward(bytes, inner))
    if (outer.readableEnded) this.#endInner()
    else outer.once('end', () => this.#endInner())
    outer.resume()
  }

  /** Passes the DEALER's bytes to the peer, except the first `count`, which the peer already has. */
  #pipeAfter(count: number, inner: Socket): void {
    const skip = (bytes: Buffer): void => {
      count -= bytes.length
      if (count > 0 || this.#outer.destroyed) return
      if (count < 0) this.#outer.write(bytes.subarray(count))
      inner.off('data', skip).pipe(this.#outer, { end: false })
    }
    inner.on('data', skip)
  }

  #forward(bytes: Buffer, inner: Socket): void {
    if (this.#isClosing) return
    const window = this.#window
    const count = window.admit(bytes)
    if (window.violation !== undefined) return this.#fail(window.violation)
    const admitted = count === bytes.length ? bytes : bytes.subarray(0, count)
    if (count > 0 && !inner.write(admitted)) this.#outer.pause()
    if (count < bytes.length) this.#awaitFrame(bytes.subarray(count))
    this.#silentTicks = 0
    this.#handler.progressed?.()
  }

  /**
   * Pauses reading until libzmq delivers a frame, because the window is full. If none comes in
   * time, the window holds one oversized frame, and the connection fails.
   */
  #awaitFrame(rest: Buffer): void {
    this.#outer.pause()
    this.#outer.unshift(rest)
    const durationMs = FULL_MS_MIN + this.#window.heldBytes / DECRYPTED_BYTES_PER_MS
    this.#fullTimer = new TickTimer(durationMs, TICKS, () =>
      this.#fail('sent a frame with too many parts or bytes'),
    )
  }

  #resume(): void {
    if (this.#fullTimer !== undefined || this.#pauseTimer !== undefined) return
    if (this.#inner?.writableNeedDrain === false) this.#outer.resume()
  }

  #fail(failure: string): void {
    if (!this.#isClosing) this.#handler.failed(failure)
  }

  /** Ends the inner socket, so that libzmq sees that the peer has closed. */
  #endInner(): void {
    if (!this.#isClosing) this.#inner?.end()
  }

  async #waitUntilClosed(): Promise<void> {
    await closeOf(this.#outer)
    this.#stopListening()
    this.#endInner()
    this.#isClosing = true
    this.#stopTicks()
    for (const timer of [this.#fullTimer, this.#closeTimer]) timer?.cancel()
    runtime.clearTimeout(this.#pauseTimer)
    const inner = this.#inner
    if (inner === undefined || inner.destroyed) return
    // Let libzmq close its end first, because resetting a socket that it is closing fails its
    // assertion `!_io_error`.
    const timer = new TickTimer(RELEASE_MS_MAX, TICKS, () => inner.destroy())
    await closeOf(inner.unpipe().resume())
    timer.cancel()
  }
}
