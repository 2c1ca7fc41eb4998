/** The calling end of a TLS connection. */
import { type TLSSocket, connect } from 'node:tls'
import { escapeText } from '../../../common/base/escape-text.ts'
import type { Endpoint } from '../../../common/model/endpoint.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import type {
  ConnectOptions,
  Connection,
  ConnectionHandler,
  Frame,
} from '../../../common/ports/transport.ts'
import { hasHostName } from '../net/address.ts'
import { callHandler } from '../net/call-handler.ts'
import { HANDSHAKE_TICKS } from '../net/connection-limits.ts'
import { type DialQueues, PendingDial } from '../net/pending-dial.ts'
import { HandshakeSlots } from '../net/handshake-slots.ts'
import { HostNames } from '../net/host-names.ts'
import { netAddressOf } from '../net/net-address.ts'
import { closeOf } from '../net/socket-end.ts'
import { type SystemError, systemError, toSystemError } from '../../../common/base/system-error.ts'
import { TickTimer } from '../net/tick-timer.ts'
import { FramedSocket } from './framed-socket.ts'
import { OTHER_SECRET, describeTlsError } from './handshake.ts'
import { type TlsParts, parseTlsAddress } from './tls-parts.ts'

const VERDICT_BYTES_MAX = 4_096
/**
 * The DNS and handshake queues. All nodes of a process share them, because they also share its
 * event loop and resolver threads.
 */
const QUEUES: DialQueues = { hostNames: new HostNames(), handshakeSlots: new HandshakeSlots(16) }

/**
 * An outgoing TLS connection. In TLS 1.3, the caller finishes its handshake before the listener has
 * checked its pid. So the listener's first frame is a verdict: empty to accept, or the reason for a
 * refusal.
 */
export class TlsConnection implements Connection {
  readonly #parts: TlsParts
  readonly #endpoint: string
  readonly #options: ConnectOptions
  readonly #handler: ConnectionHandler
  readonly #pendingDial: PendingDial
  #socket: TLSSocket | undefined
  #framed: FramedSocket | undefined
  #handshakeTimer: TickTimer | undefined
  #isOpen = false
  /** The index of the secret to try. */
  #secret = 0
  #end: { readonly reason: string; readonly error?: SystemError | undefined } | undefined

  constructor(
    parts: TlsParts,
    endpoint: string,
    options: ConnectOptions,
    handler: ConnectionHandler,
  ) {
    this.#parts = parts
    this.#endpoint = endpoint
    this.#options = options
    this.#handler = handler
    this.#pendingDial = new PendingDial(QUEUES, handler)
    runtime.queueMicrotask(() => void this.#run())
  }

  send(frame: Frame): void {
    if (this.#isOpen) this.#framed?.send(frame)
  }

  close(lingerMs: number): void {
    this.#closeWith('closed', undefined, this.#isOpen ? lingerMs : 0)
  }

  async #run(): Promise<void> {
    try {
      const endpoint = parseTlsAddress(this.#endpoint, 'connect', this.#options.security)
      const address = await this.#pendingDial.wait(endpoint, true)
      for (let tried = 0; this.#end === undefined && tried === this.#secret; tried++) {
        await this.#dial(endpoint, address)
      }
    } catch (thrown) {
      const error = toSystemError(thrown)
      this.#closeWith(error.message, error)
    }
    this.#pendingDial.closed()
    const { reason, error } = this.#end ?? {
      reason: `the connection to ${this.#endpoint} was lost`,
    }
    callHandler(() => this.#handler.closed(reason, error))
  }

  async #dial(endpoint: Endpoint, address: Endpoint): Promise<void> {
    const { authenticator, handshakeMs } = this.#parts
    const socket = connect({
      ...netAddressOf(address),
      ...authenticator.dialOptions(this.#options, this.#secret),
      // Remove a trailing dot from the SNI name, as RFC 6066 requires.
      ...(hasHostName(endpoint) && { servername: endpoint.host.replace(/\.$/, '') }),
      // Skip the host name check. A node is identified by its pid, which `#onSecure` checks.
      checkServerIdentity: () => undefined,
    })
    this.#socket = socket.setNoDelay()
    const secret = this.#secret
    socket.on('error', (error: Error) => secret === this.#secret && this.#onError(error))
    socket.once('connect', () => callHandler(() => this.#handler.progressed?.()))
    socket.once('secureConnect', () => this.#onSecure(socket))
    this.#handshakeTimer = new TickTimer(handshakeMs, HANDSHAKE_TICKS, () =>
      this.#fail('ETIMEDOUT', `did not finish the TLS handshake within ${handshakeMs / 1_000} s`),
    )
    const distrust = authenticator.distrusted.subscribe(() =>
      this.#closeWith(`a trusted CA was removed, so ${this.#endpoint} must be authenticated again`),
    )
    await closeOf(socket)
    distrust.unsubscribe()
    this.#handshakeTimer.cancel()
  }

  #onSecure(socket: TLSSocket): void {
    const { authenticator, silenceMs } = this.#parts
    const { maxPartBytes } = this.#options
    const refusal = authenticator.checkListener(socket, this.#options)
    if (refusal !== undefined) {
      // Destroy the socket only after the last handshake message is sent, so that the listener can
      // report the mismatch too.
      this.#socket = undefined
      runtime.setImmediate(() => socket.destroy())
      return this.#fail('EPIPE', refusal)
    }
    this.#framed = new FramedSocket(
      socket,
      // Unsent bytes need no limit here, because the link's flow control already bounds them.
      { maxPartBytes, maxFirstFrameBytes: VERDICT_BYTES_MAX, maxUnsentBytes: Infinity, silenceMs },
      {
        frame: (frame) => {
          if (this.#isOpen) callHandler(() => this.#handler.frame(frame))
          else this.#onVerdict(Buffer.concat(frame).toString())
        },
        progressed: () => callHandler(() => this.#handler.progressed?.()),
        failed: (failure) => this.#closeWith(`${this.#endpoint} ${failure}`),
      },
    )
  }

  #onVerdict(refusal: string): void {
    if (refusal !== '') {
      return this.#fail('EACCES', `refused the connection because this node ${escapeText(refusal)}`)
    }
    this.#isOpen = true
    this.#handshakeTimer?.cancel()
    this.#pendingDial.opened()
    callHandler(() => this.#handler.opened())
  }

  #onError(error: SystemError): void {
    if (this.#isOpen) return
    const { authenticator } = this.#parts
    const failure = describeTlsError(error, authenticator)
    if (failure?.includes(OTHER_SECRET) && this.#secret + 1 < (authenticator.secrets ?? 1)) {
      this.#secret++
      this.#socket?.destroy()
    } else if (failure !== undefined) this.#fail('EPROTO', failure)
    else if (error.code === 'ECONNRESET' || error.code === 'EPIPE') {
      const causes =
        'either it is shutting down, it has too many connections, it is a ZeroMQ node (tcp://), ' +
        'or it is a proxy behind which no process listens'
      this.#fail('EPIPE', `ended the TLS handshake: ${causes}`, this.#framed === undefined)
    } else if (error.code === 'ECONNREFUSED')
      this.#closeWith(`no answer from ${this.#endpoint}`, error)
    else this.#closeWith(`cannot connect to ${this.#endpoint}: ${error.message}`, error)
  }

  #fail(code: string, failure: string, isHangUp = false): void {
    const reason = `${this.#endpoint} ${failure}`
    this.#closeWith(reason, Object.assign(systemError(code, reason), isHangUp && { isHangUp }))
  }

  #closeWith(reason: string, error?: SystemError, lingerMs = 0): void {
    if (this.#end !== undefined) return
    this.#end = { reason, error }
    this.#pendingDial.cancel()
    if (this.#framed === undefined) this.#socket?.destroy()
    else this.#framed.close(lingerMs)
  }
}
