/** A connection over ZeroMQ: one DEALER, which connects once and never reconnects. */
import { type Socket, connect } from 'node:net'
import { runtime } from '../../../common/runtime/runtime.ts'
import type {
  ConnectOptions,
  ConnectionHandler,
  Connection,
  Frame,
} from '../../../common/ports/transport.ts'
import type { Dealer, Event } from 'zeromq'
import type { Endpoint } from '../../../common/model/endpoint.ts'
import { formatAddress, isIpv6, parseAddress } from '../net/address.ts'
import type { Relay } from './hardened/relay.ts'
import { dialRelay } from './hardened/dial-relay.ts'
import { CALLER_GREETING } from './hardened/greeting.ts'
import { PendingDial } from '../net/pending-dial.ts'
import type { Sockets } from './sockets.ts'
import { callHandler } from '../net/call-handler.ts'
import { type KeyKind, endedHandshake, handshakeFailure } from './handshake-failure.ts'
import { netAddressOf } from '../net/net-address.ts'
import { failureOf } from '../net/socket-end.ts'
import { type SystemError, toSystemError } from '../../../common/base/system-error.ts'
import { readFrames } from './read-frames.ts'
import { monitorEvents } from './monitor-events.ts'

/**
 * Extra time before the handshake timer fires, so that libzmq can first report a failure with a
 * more specific reason.
 */
const HANDSHAKE_GRACE_MS = 500

/** A connected DEALER. */
export class ZmqConnection implements Connection {
  readonly #sockets: Sockets
  readonly #endpoint: string
  readonly #handler: ConnectionHandler
  #dealer: Dealer | undefined
  /** On a hardened node, the relay that stands between the DEALER and the listener. */
  #relay: Relay | undefined
  #opened = false
  /** Whether the other end is gone. Frames that have arrived are still read. */
  #disconnected = false
  /** Why the connection has closed. Once it is set, the handler gets no callback but `closed`. */
  #closeReason: string | undefined
  #closeError: SystemError | undefined
  readonly #keys: KeyKind
  #tcpConnected = false
  #probe: Socket | undefined
  readonly #pendingDial: PendingDial
  #handshakeTimer: NodeJS.Timeout | undefined

  constructor(
    sockets: Sockets,
    endpoint: string,
    options: ConnectOptions,
    handler: ConnectionHandler,
  ) {
    this.#sockets = sockets
    this.#endpoint = endpoint
    this.#handler = handler
    const { security } = options
    this.#keys = security === undefined ? 'none' : security.isDerived ? 'derived' : 'listed'
    this.#pendingDial = new PendingDial(sockets, handler)
    sockets.pendingConnections++
    runtime.queueMicrotask(() => void this.#run(options))
  }

  /**
   * Sends a frame without waiting. If that fails, the connection is closed, because the stream of
   * frames must have no gaps.
   */
  send(frame: Frame): void {
    if (
      !this.#opened ||
      this.#disconnected ||
      this.#closeReason !== undefined ||
      frame.length === 0
    )
      return
    try {
      this.#dealer?.send(frame as Uint8Array[]).catch(this.#onSendFailed)
    } catch {
      this.#onSendFailed()
    }
  }

  close(lingerMs: number): void {
    this.#probe?.destroy()
    this.#closeWith('closed', lingerMs)
  }

  /** Runs the connection, and calls the handler's `closed` once the socket is released. */
  async #run(options: ConnectOptions): Promise<void> {
    try {
      const address = await this.#readyAddress()
      if (this.#closeReason === undefined) await this.#dial(address, options)
    } catch (error) {
      const failure = toSystemError(error)
      this.#closeReason ??= failure.message
      this.#closeError = failure
    }
    this.#pendingDial.closed()
    const reason = this.#closeReason ?? `the connection to ${this.#endpoint} was lost`
    callHandler(() => this.#handler.closed(reason, this.#closeError))
  }

  /** Waits for the DNS look-up and a handshake slot, and returns the address to dial. */
  async #readyAddress(): Promise<Endpoint> {
    try {
      return await this.#pendingDial.wait(
        parseAddress(this.#endpoint, 'connect'),
        this.#keys !== 'none',
      )
    } finally {
      // The connection is no longer pending: its socket is opened in this same task, or never.
      this.#sockets.pendingConnections--
    }
  }

  async #dial(address: Endpoint, options: ConnectOptions): Promise<void> {
    if (options.hardening === undefined) {
      const dealer = this.#sockets.createDealer(options, isIpv6(address))
      // Probe the port only when the peer's pid is unknown, as in discovery. A link does not need
      // the cause of a failure, because it just retries.
      const probed = options.to === undefined ? address : undefined
      await this.#runDealer(dealer, formatAddress(address), probed)
      return
    }
    const { relay, failure } = dialRelay(address, options, this.#sockets.tuning, {
      progressed: () => this.#extendHandshake(),
      drained: () => {
        if (this.#closeReason === undefined) callHandler(() => this.#handler.progressed?.())
      },
      failed: (problem) => this.#closeWith(`${this.#endpoint} ${problem}`, 0),
    })
    this.#relay = relay
    try {
      const error = await failure
      if (this.#closeReason === undefined) this.#closeError = error
      const inner = error === undefined ? await relay.listen(CALLER_GREETING) : undefined
      if (inner === undefined || this.#closeReason !== undefined) this.#onEndedHandshake()
      else await this.#runDealer(this.#sockets.createDealer(options, false), inner)
    } finally {
      // This has no effect on a relay that is already closing with a linger time.
      relay.close(0)
      await relay.closed
    }
  }

  /**
   * Probes the port with a plain TCP socket, and closes this connection if that fails. Discovery
   * tries many ports, and must distinguish closed ones from silent ones. libzmq reports both alike,
   * and takes 2 s per closed port on Windows.
   */
  async #probePort(address: Endpoint): Promise<void> {
    if (!('host' in address)) return
    const probe = (this.#probe = connect(netAddressOf(address)))
    probe.setTimeout(this.#sockets.tuning.connectMs, () => probe.destroy())
    const failure = await failureOf(probe)
    probe.destroy()
    if (failure === undefined || this.#closeReason !== undefined) return
    this.#closeError = failure
    this.#closeWith(`no answer from ${this.#endpoint}`, 0)
  }

  async #runDealer(dealer: Dealer, address: string, probed?: Endpoint): Promise<void> {
    this.#dealer = dealer
    try {
      const released = monitorEvents(this.#sockets.monitorOf(dealer), (event) =>
        this.#onMonitorEvent(event),
      )
      if (probed !== undefined) await this.#probePort(probed)
      if (this.#closeReason === undefined) this.#connectDealer(dealer, address)
      await released
    } finally {
      runtime.clearTimeout(this.#handshakeTimer)
      dealer.close()
      this.#sockets.released(dealer)
    }
  }

  #connectDealer(dealer: Dealer, address: string): void {
    try {
      dealer.connect(address)
    } catch (error) {
      this.#closeWith(toSystemError(error).message, 0)
    }
  }

  #onMonitorEvent(event: Event): void {
    if (this.#closeReason !== undefined) return
    switch (event.type) {
      case 'connect':
        this.#tcpConnected = true
        this.#startHandshakeTimer()
        return callHandler(() => this.#handler.progressed?.())
      case 'handshake':
        return this.#onHandshake()
      case 'close':
      case 'close:error':
      case 'connect:retry':
      case 'disconnect':
        return this.#onDisconnect()
      case 'handshake:error:protocol':
      case 'handshake:error:auth':
      case 'handshake:error:other':
        return this.#failWith(handshakeFailure(this.#endpoint, event, this.#keys))
      default:
    }
  }

  /**
   * Starts the handshake timeout, because a peer with an older ZMTP version would leave the
   * handshake half open for ever. `setImmediate` lets pending events be read first, so that a stall
   * of this process is not mistaken for silence.
   */
  #startHandshakeTimer(): void {
    const timeoutMs = this.#sockets.tuning.handshakeMs + HANDSHAKE_GRACE_MS
    const onTimeout = (): void => {
      if (!this.#opened)
        this.#closeWith(`${this.#endpoint} did not complete the handshake in time`, 0)
    }
    this.#handshakeTimer = runtime.setTimeout(() => runtime.setImmediate(onTimeout), timeoutMs)
  }

  /**
   * Restarts the handshake's timer after each step through the relay, because each step waits for
   * the event loops. libzmq still limits the handshake as a whole.
   */
  #extendHandshake(): void {
    if (this.#opened) return
    this.#handshakeTimer?.refresh()
    callHandler(() => this.#handler.queued?.(false))
  }

  #onHandshake(): void {
    runtime.clearTimeout(this.#handshakeTimer)
    this.#opened = true
    this.#pendingDial.opened()
    callHandler(() => this.#handler.opened())
    if (this.#dealer !== undefined) void readFrames(this.#dealer, (parts) => this.#onFrame(parts))
  }

  #onFrame(parts: Buffer[]): void {
    if (this.#closeReason !== undefined) return
    this.#relay?.received(parts)
    callHandler(() => this.#handler.frame(parts))
    if (this.#disconnected) this.#onDisconnect()
  }

  #onDisconnect(): void {
    this.#disconnected = true
    if (!this.#opened) this.#onEndedHandshake()
    else if (!this.#hasUnreadFrames())
      this.#closeWith(`the connection to ${this.#endpoint} was lost`, 0)
  }

  #onEndedHandshake(): void {
    if (this.#tcpConnected) this.#failWith(endedHandshake(this.#endpoint, this.#keys))
    else this.#closeWith(`no answer from ${this.#endpoint}`, 0)
  }

  /**
   * Returns whether frames wait to be read. It is false after a close, which the handler may call
   * while it handles its last frame.
   */
  #hasUnreadFrames(): boolean {
    return this.#closeReason === undefined && this.#dealer?.readable === true
  }

  readonly #onSendFailed = (): void =>
    this.#closeWith(`the connection to ${this.#endpoint} was lost`, 0)

  #failWith(error: SystemError): void {
    this.#closeError ??= error
    this.#closeWith(error.message, 0)
  }

  #closeWith(reason: string, lingerMs: number): void {
    if (this.#closeReason !== undefined) return
    this.#closeReason = reason
    this.#pendingDial.cancel()
    this.#relay?.close(this.#opened ? lingerMs : 0)
    const dealer = this.#dealer
    if (dealer === undefined) return
    dealer.linger = lingerMs
    dealer.close()
  }
}
