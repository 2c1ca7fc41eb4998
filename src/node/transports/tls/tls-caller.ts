/** The listener's end of a TLS connection. */
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { isError } from '../../../common/base/built-ins.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import type { BindOptions, Frame } from '../../../common/ports/transport.ts'
import type { Accepted } from '../net/acceptor.ts'
import { HANDSHAKE_TICKS, INITIAL_WINDOW_BYTES, WasteBudget } from '../net/connection-limits.ts'
import { closeOf } from '../net/socket-end.ts'
import { TickTimer } from '../net/tick-timer.ts'
import { FramedSocket } from './framed-socket.ts'
import { OTHER_SECRET, describeTlsError } from './handshake.ts'
import type { ServerHandshakes } from './server-handshakes.ts'
import type { TlsParts } from './tls-parts.ts'

/** How long a refused caller has to read the reason, before its socket is destroyed. */
export const REFUSAL_LINGER_MS = 200
const REFUSAL_LENGTH_MAX = 1_000
/**
 * The most unsent bytes for a caller that is not reading. A listener only sends control frames, of
 * at most 1 MiB each.
 */
const UNSENT_BYTES_MAX = 8 * 2 ** 20

/** What the callers of one binding share. */
export interface CallerParts extends TlsParts {
  readonly options: BindOptions
  readonly handshakes: ServerHandshakes
}

/** An accepted connection. Nothing that it sends is parsed until it is authenticated. */
export class TlsCaller implements Accepted {
  readonly address: string
  readonly closed: Promise<string | undefined>
  /** The pids that the caller has authenticated as. Empty until then. */
  pids: readonly Pid[] = []
  readonly #socket: Socket
  readonly #parts: CallerParts
  readonly #onFrame: (frame: Frame) => void
  readonly #wasted = new WasteBudget()
  #firstFrameTimer: TickTimer | undefined
  #framed: FramedSocket | undefined
  #failure: string | undefined

  constructor(
    socket: Socket,
    address: string,
    parts: CallerParts,
    onFrame: (frame: Frame) => void,
  ) {
    this.address = address
    this.#socket = socket.on('error', () => undefined)
    this.#parts = parts
    this.#onFrame = onFrame
    this.#firstFrameTimer = new TickTimer(parts.handshakeMs, HANDSHAKE_TICKS, () =>
      this.fail(`sent no frame within ${parts.handshakeMs / 1_000} s`),
    )
    this.closed = closeOf(socket).then(() => {
      this.#firstFrameTimer?.cancel()
      this.#framed?.close(0)
      return this.#failure
    })
  }

  readonly start = (): void => {
    if (this.#socket.destroyed) return
    this.#parts.handshakes.start(this.#socket, (result) => {
      if (isError(result)) this.#onHandshakeError(result)
      else this.#onSecure(result)
    })
  }

  evict(): void {
    this.fail('had the most pending handshakes, and this node is at its handshake limit')
  }

  send(frame: Frame): void {
    this.#framed?.send(frame)
  }

  throttle(frame: Frame): void {
    const pauseMs = this.#wasted.spend(frame, runtime.nowMs())
    if (pauseMs > 0) this.#framed?.pause(pauseMs)
  }

  fail(failure: string): void {
    this.#failure ??= failure
    this.close(0)
  }

  close(lingerMs: number): void {
    if (this.#framed === undefined) this.#socket.destroy()
    else this.#framed.close(lingerMs)
  }

  /**
   * Records a handshake failure, to be reported on close. A wrong secret is not reported if another
   * cluster's nodes are expected, or during a rotation, when callers try both secrets and report it
   * themselves if neither fits.
   */
  #onHandshakeError(error: Error): void {
    const { authenticator, options } = this.#parts
    const failure = describeTlsError(error, authenticator)
    const expectsOthers = (authenticator.secrets ?? 1) > 1 || options.expectsStrangers === true
    if (!expectsOthers || failure?.includes(OTHER_SECRET) !== true) this.#failure ??= failure
  }

  #onSecure(socket: TLSSocket): void {
    const { options, silenceMs } = this.#parts
    const limits = {
      maxPartBytes: options.maxPartBytes,
      maxFirstFrameBytes: options.hardening && INITIAL_WINDOW_BYTES,
      maxUnsentBytes: UNSENT_BYTES_MAX,
      silenceMs,
    }
    this.#framed = new FramedSocket(socket, limits, {
      frame: (frame) => {
        this.#firstFrameTimer?.cancel()
        this.#firstFrameTimer = undefined
        this.#onFrame(frame)
      },
      failed: (failure) => this.fail(failure),
    })
    this.#failure ??= this.#admit(socket)?.slice(0, REFUSAL_LENGTH_MAX)
    this.send([Buffer.from(this.#failure ?? '')])
    if (this.#failure !== undefined) this.close(REFUSAL_LINGER_MS)
  }

  /**
   * Authenticates the caller.
   * @returns the reason if it is refused
   */
  #admit(socket: TLSSocket): string | undefined {
    const { authenticator, options } = this.#parts
    const pids = authenticator.checkCaller(socket, options)
    if (typeof pids === 'string') return pids
    this.pids = pids
    return undefined
  }
}
