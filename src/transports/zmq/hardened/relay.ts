/**
 * Carries the bytes of one connection between the peer and a socket of libzmq.
 *
 *     peer ◄── outer ──► relay ◄── inner, on loopback ──► DEALER
 *
 * The relay listens and the DEALER connects, once: no other process can reach libzmq. The bytes
 * stay encrypted.
 */
import { type AddressInfo, type Socket, createServer } from 'node:net'
import type { Frame } from '../../../ports/transport.ts'
import { ReceiveWindow, type WindowLimits } from './receive-window.ts'
import type { ZmqTuning } from '../sockets.ts'
import { runtime } from '../../../ports/runtime.ts'

/** A full window is given ticks and not one time limit, which a blocked event loop would use up. */
const TICK_MS = 100
const FULL_TICKS_MIN = 10
/** Further ticks for large frames: libzmq decrypts ten times as fast. */
const BYTES_PER_TICK = 4 * 2 ** 20
/** How long the peer has to read the last bytes, where libzmq has ended the connection. */
const END_MS_MAX = 200

/** Options of both sockets of a relay, which ends each direction by itself. */
export const RELAYED_SOCKET = { allowHalfOpen: true, noDelay: true } as const

/** The relay of one connection. */
export class Relay {
  /** Resolves when both sockets are closed. Unless it was aborted, libzmq has read all by then. */
  readonly closed: Promise<void>
  /** What the peer has sent that ended the connection, if anything. */
  violation: string | undefined
  readonly #outer: Socket
  readonly #window: ReceiveWindow
  readonly #server = createServer(RELAYED_SOCKET)
  #inner: Socket | undefined
  #isClosing = false
  #fullTimer: NodeJS.Timeout | undefined
  #pauseTimer: NodeJS.Timeout | undefined
  #closeTimer: NodeJS.Timeout | undefined

  /** @param outer connected, with the options `RELAYED_SOCKET`; the relay closes it */
  constructor(outer: Socket, limits: WindowLimits, tuning: ZmqTuning) {
    this.#outer = outer
    this.#window = new ReceiveWindow(limits)
    // libzmq ends a silent connection, but its end waits behind bytes that the peer does not read.
    outer.setTimeout(2 * (tuning.heartbeatMs + tuning.heartbeatTimeoutMs), () => this.abort())
    this.closed = this.#waitUntilClosed()
  }

  /**
   * Returns the endpoint that the DEALER must connect to; undefined where the relay has closed.
   *
   * @throws Error of the system, such as `EMFILE`
   */
  listen(): Promise<string | undefined> {
    const server = this.#server
    return new Promise((resolve, reject) => {
      server.on('error', reject)
      server.once('connection', (inner) => this.#join(inner))
      void this.closed.then(() => resolve(undefined))
      server.listen({ host: '127.0.0.1', port: 0, exclusive: true }, () => {
        if (this.#outer.destroyed) server.close()
        else resolve(`tcp://127.0.0.1:${(server.address() as AddressInfo).port}`)
      })
    })
  }

  /** Notes that libzmq has handed out a frame. */
  received(frame: Frame): void {
    this.#window.release(frame)
    if (this.#fullTimer === undefined) return
    runtime.clearTimeout(this.#fullTimer)
    this.#fullTimer = undefined
    this.#resume()
  }

  /** Reads nothing of the peer for a time, which replaces an earlier one. */
  pause(durationMs: number): void {
    if (this.#isClosing) return
    this.#outer.pause()
    runtime.clearTimeout(this.#pauseTimer)
    this.#pauseTimer = runtime.setTimeout(() => {
      this.#pauseTimer = undefined
      this.#resume()
    }, durationMs)
  }

  /** Closes once the DEALER has, and the peer has read its bytes, or after `lingerMs`. */
  close(lingerMs: number): void {
    if (lingerMs === 0) this.abort()
    if (this.#isClosing) return
    this.#isClosing = true
    // Unread bytes would turn the end into a reset, which may overtake BYE.
    this.#outer.resume()
    this.#closeTimer = runtime.setTimeout(() => this.abort(), lingerMs)
  }

  /** Closes at once. */
  abort(): void {
    this.#isClosing = true
    this.#outer.destroy()
    this.#closeInner()
  }

  #join(inner: Socket): void {
    const outer = this.#outer
    this.#server.close()
    this.#inner = inner
    inner.on('error', ignore)
    inner.on('drain', () => this.#resume())
    inner.once('end', () => this.#closeInner())
    inner.once('close', () => {
      outer.end()
      this.close(END_MS_MAX)
    })
    inner.pipe(outer, { end: false })
    outer.on('data', (bytes: Buffer) => this.#forward(bytes, inner))
    if (outer.readableEnded) inner.end()
    else outer.once('end', () => inner.end())
    outer.resume()
  }

  #forward(bytes: Buffer, inner: Socket): void {
    if (this.#isClosing) return
    const count = this.#window.admit(bytes)
    if (this.#window.violation !== undefined) return this.#fail(this.#window.violation)
    if (count > 0 && !inner.write(bytes.subarray(0, count))) this.#outer.pause()
    if (count === bytes.length) return
    this.#outer.pause()
    this.#outer.unshift(bytes.subarray(count))
    this.#awaitFrame(FULL_TICKS_MIN + this.#window.heldBytes / BYTES_PER_TICK)
  }

  /** A full window holds whole frames, which are received soon, or one that is too large. */
  #awaitFrame(ticks: number): void {
    if (ticks <= 0) this.#fail('sent a frame of too many parts or bytes')
    else this.#fullTimer = runtime.setTimeout(() => this.#awaitFrame(ticks - 1), TICK_MS)
  }

  #resume(): void {
    if (this.#fullTimer !== undefined || this.#pauseTimer !== undefined) return
    if (this.#inner?.writableNeedDrain === false) this.#outer.resume()
  }

  #fail(violation: string): void {
    if (this.#isClosing) return
    this.violation = violation
    this.abort()
  }

  /** With a reset where possible: TIME_WAIT would keep a port of the machine for a minute. */
  #closeInner(): void {
    const inner = this.#inner
    if (inner === undefined || inner.destroyed) return
    if (inner.writableEnded) inner.destroy()
    else inner.resetAndDestroy()
  }

  async #waitUntilClosed(): Promise<void> {
    await closeOf(this.#outer.on('error', ignore))
    this.#server.close()
    const inner = this.#inner
    if (inner !== undefined && !inner.destroyed) {
      this.close(END_MS_MAX)
      await closeOf(inner.unpipe().resume().end())
    }
    this.#isClosing = true
    for (const timer of [this.#fullTimer, this.#pauseTimer, this.#closeTimer]) {
      runtime.clearTimeout(timer)
    }
  }
}

function closeOf(socket: Socket): Promise<void> {
  return new Promise((resolve) => socket.once('close', () => resolve()))
}

/** `close` follows every error of a socket. */
function ignore(): void {}
