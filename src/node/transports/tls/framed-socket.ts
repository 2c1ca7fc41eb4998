/** Sends and receives frames on an authenticated socket. Both ends of a connection use it. */
import type { Socket } from 'node:net'
import { describeSilence } from '../net/connection-limits.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import type { Frame } from '../../../common/ports/transport.ts'
import { ignoreErrors } from '../net/socket-end.ts'
import { everyTick } from '../net/shared-ticker.ts'
import { TickTimer } from '../net/tick-timer.ts'
import { type FrameLimits, FrameParser } from '../net/frame-parser.ts'
import { FrameQueue } from '../net/frame-queue.ts'

/**
 * The number of timer ticks in the silence timeout. Counting ticks keeps a blocked event loop from
 * being mistaken for a silent peer.
 */
const SILENCE_TICKS = 9
/**
 * The number of idle ticks before a heartbeat is sent. This is longer than an idle link's PING
 * interval, so the PING usually makes a heartbeat unnecessary.
 */
const HEARTBEAT_TICKS = 5
const LINGER_TICKS = 9

/** The limits of a socket. */
export interface SocketLimits extends FrameLimits {
  readonly maxUnsentBytes: number
  readonly silenceMs: number
}

/** The callbacks of a socket. They do not throw, and are not called after `close`. */
export interface FramedSocketHandler {
  frame(frame: Frame): void
  /**
   * Called when the peer has read some bytes during the last tick, and more are waiting to be sent.
   */
  progressed?(): void
  /**
   * Called when the peer has exceeded a limit, with a phrase such as "sent a frame part …". The
   * handler must close the socket.
   */
  failed(failure: string): void
}

/**
 * A socket that carries frames. They are handled as they are read, so unread bytes wait in the
 * kernel, not in this process.
 */
export class FramedSocket {
  readonly #socket: Socket
  readonly #limits: SocketLimits
  readonly #handler: FramedSocketHandler
  readonly #unsent = new FrameQueue()
  #ticksSinceRead = 0
  #ticksSinceWrite = 0
  /** Whether a write is in progress. */
  #isWriting = false
  #isClosing = false
  #lingerTimer: TickTimer | undefined
  #pauseTimer: NodeJS.Timeout | undefined

  constructor(socket: Socket, limits: SocketLimits, handler: FramedSocketHandler) {
    this.#socket = ignoreErrors(socket).setNoDelay()
    this.#limits = limits
    this.#handler = handler
    const stopTicks = everyTick(limits.silenceMs / SILENCE_TICKS, () => this.#tick())
    const parser = new FrameParser(limits, (frame) => {
      if (!this.#isClosing) handler.frame(frame)
    })
    socket.on('data', (chunk: Buffer) => {
      if (this.#isClosing) return
      this.#ticksSinceRead = 0
      const violation = parser.push(chunk)
      if (violation !== undefined && !this.#isClosing) handler.failed(violation)
    })
    // Destroy the socket ourselves, because Node.js leaves it open after a TLS error, such as a
    // corrupted record.
    socket.once('end', () => socket.destroy()).once('error', () => socket.destroy())
    socket.once('close', () => {
      this.#isClosing = true
      this.#lingerTimer?.cancel()
      stopTicks()
      runtime.clearTimeout(this.#pauseTimer)
    })
  }

  /**
   * Sends a frame at once, so that the peer can work in parallel. Frames that queue behind a write
   * in progress are coalesced.
   */
  send(frame: Frame): void {
    if (this.#isClosing) return
    if (this.#unsent.heldBytes > this.#limits.maxUnsentBytes) {
      return this.#handler.failed('is not reading the data sent to it')
    }
    this.#unsent.push(frame)
    this.#startWriting()
  }

  /** Stops reading for a time. A new pause replaces an earlier one. */
  pause(durationMs: number): void {
    if (this.#isClosing) return
    this.#socket.pause()
    runtime.clearTimeout(this.#pauseTimer)
    this.#pauseTimer = runtime.setTimeout(() => this.#socket.resume(), durationMs)
  }

  /** Closes once the peer has read what was sent, or after `lingerMs`. */
  close(lingerMs: number): void {
    if (this.#isClosing) return
    this.#isClosing = true
    if (lingerMs === 0) return void this.#socket.destroy()
    // Keep reading while closing. Unread bytes would make the system send a TCP reset, which could
    // discard BYE at the peer.
    this.#socket.resume()
    this.#lingerTimer = new TickTimer(lingerMs, LINGER_TICKS, () => this.#socket.destroy())
    this.#startWriting()
  }

  #startWriting(): void {
    if (this.#isWriting) return
    this.#isWriting = true
    this.#write()
  }

  /**
   * Writes the next chunk. Only one write is pending at a time, because Node.js would copy queued
   * writes into one buffer.
   */
  readonly #write = (): void => {
    if (!this.#socket.writable) return
    if (!this.#unsent.isEmpty) {
      this.#ticksSinceWrite = 0
      this.#socket.write(this.#unsent.take(), this.#write)
    } else if (this.#isClosing) this.#socket.end()
    else this.#isWriting = false
  }

  #tick(): void {
    if (this.#isClosing) return
    if (!this.#socket.isPaused() && ++this.#ticksSinceRead > SILENCE_TICKS) {
      return this.#handler.failed(describeSilence(this.#limits.silenceMs))
    }
    if (this.#isWriting && this.#ticksSinceWrite === 0) this.#handler.progressed?.()
    if (++this.#ticksSinceWrite < HEARTBEAT_TICKS || this.#isWriting) return
    this.#unsent.pushHeartbeat()
    this.#startWriting()
  }
}
