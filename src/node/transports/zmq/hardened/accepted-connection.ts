/**
 * An incoming connection of a hardened node. Each has its own ZeroMQ DEALER behind a relay, because
 * a DEALER has no routing ids that a peer could spoof, and closing it ends only this connection.
 */
import type { Dealer } from 'zeromq'
import type { Socket } from 'node:net'
import type { BindOptions, Frame } from '../../../../common/ports/transport.ts'
import type { Accepted } from '../../net/acceptor.ts'
import { listenerGreeting } from './greeting.ts'
import { Relay } from './relay.ts'
import { type Sockets, partOverheadBytes } from '../sockets.ts'
import { TickTimer } from '../../net/tick-timer.ts'
import { HANDSHAKE_TICKS, INITIAL_WINDOW_BYTES, WasteBudget } from '../../net/connection-limits.ts'
import { nextIteration, readFrames } from '../read-frames.ts'
import { runtime } from '../../../../common/runtime/runtime.ts'
import { toSystemError } from '../../../../common/base/system-error.ts'

/** What all connections of an acceptor share. */
export interface AcceptedParts {
  readonly sockets: Sockets
  readonly options: BindOptions
  readonly zapDomain: string | undefined
}

/** An accepted connection. */
export class AcceptedConnection implements Accepted {
  readonly address: string
  /**
   * Resolves after the last frame. If the connection was closed for exceeding a limit, the value
   * describes that limit.
   */
  readonly closed: Promise<string | undefined>
  readonly #parts: AcceptedParts
  readonly #relay: Relay
  readonly #onFrame: (frame: Frame) => void
  readonly #wasted = new WasteBudget()
  #dealer: Dealer | undefined
  #firstFrameTimer: TickTimer | undefined
  #failure: string | undefined
  #isClosing = false

  /** @param onFrame must not throw */
  constructor(
    socket: Socket,
    address: string,
    parts: AcceptedParts,
    onFrame: (frame: Frame) => void,
  ) {
    const { sockets, options } = parts
    // Allow twice the handshake time, because a busy caller's bytes also wait for its own event
    // loop.
    const firstFrameMs = 2 * sockets.tuning.handshakeMs
    const limits = {
      maxPartBytes: options.maxPartBytes,
      overheadBytes: partOverheadBytes(options),
      initialBytes: INITIAL_WINDOW_BYTES,
    }
    this.address = address
    this.#parts = parts
    this.#onFrame = onFrame
    this.#relay = new Relay(socket, limits, sockets.tuning, {
      failed: (failure) => this.fail(failure),
    })
    this.#firstFrameTimer = new TickTimer(firstFrameMs, HANDSHAKE_TICKS, () =>
      this.fail(`sent no frame within ${firstFrameMs / 1_000} s`),
    )
    // Close at once if the caller leaves before its first frame. There is nothing left to read, and
    // this way no port stays in use.
    const closeUnused = (): void => {
      if (this.#firstFrameTimer !== undefined) this.close(0)
    }
    socket.once('end', closeUnused).once('error', closeUnused)
    this.closed = this.#waitUntilClosed()
  }

  readonly start = (): void => {
    if (this.#isClosing) return
    this.#serve().catch((error: unknown) => {
      this.fail(`cannot be served: ${toSystemError(error).message}`)
    })
  }

  evict(): void {
    this.fail('had the most pending handshakes, and this node is at its handshake limit')
  }

  /**
   * Sends a frame without waiting. If that fails, the connection is closed, because the stream of
   * frames must have no gaps.
   */
  send(frame: Frame): void {
    if (this.#isClosing) return
    try {
      this.#dealer?.send(frame as Uint8Array[]).catch(this.#onSendFailed)
    } catch {
      this.#onSendFailed()
    }
  }

  /** Records a useless frame, and pauses reading if there have been too many. */
  throttle(frame: Frame): void {
    const pauseMs = this.#wasted.spend(frame, runtime.nowMs())
    if (pauseMs > 0) this.#relay.pause(pauseMs)
  }

  /** Closes the connection. Frames that were already sent get `lingerMs` to be flushed. */
  close(lingerMs: number): void {
    if (this.#isClosing) return
    this.#isClosing = true
    this.#relay.close(this.#firstFrameTimer === undefined ? lingerMs : 0)
    if (this.#dealer === undefined) return
    this.#dealer.linger = lingerMs
    this.#dealer.close()
    this.#parts.sockets.released(this.#dealer)
  }

  async #serve(): Promise<void> {
    const { sockets, options, zapDomain } = this.#parts
    const greeting = listenerGreeting(options.security === undefined ? 'NULL' : 'CURVE')
    const endpoint = await this.#relay.listen(greeting)
    if (endpoint === undefined || this.#isClosing) return
    this.#dealer = sockets.createAcceptedDealer(options, zapDomain)
    this.#dealer.connect(endpoint)
    const onFrame = (frame: Buffer[]): void => {
      this.#firstFrameTimer?.cancel()
      this.#firstFrameTimer = undefined
      if (this.#isClosing) return
      this.#relay.received(frame)
      this.#onFrame(frame)
    }
    await readFrames(this.#dealer, onFrame, true)
    this.close(0)
  }

  readonly #onSendFailed = (): void => this.fail('was not reading the data sent to it')

  /** Closes the connection because it has exceeded a limit. */
  fail(failure: string): void {
    if (this.#isClosing) return
    this.#failure = failure
    this.close(0)
  }

  async #waitUntilClosed(): Promise<string | undefined> {
    await this.#relay.closed
    this.#firstFrameTimer?.cancel()
    // Wait until the DEALER is drained, because it may still hold the last frames, such as LEAVE.
    do await nextIteration()
    while (!this.#isClosing && this.#dealer?.readable === true)
    this.close(0)
    return this.#failure
  }
}
