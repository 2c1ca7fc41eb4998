/** A bound `tls://` endpoint. */
import { Subscription } from 'rxjs'
import type { Hardening } from '../../../common/model/hardening.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import type { BindOptions, Binding, BindingHandler } from '../../../common/ports/transport.ts'
import type { ConnectionId, Frame } from '../../../common/ports/transport.ts'
import { Acceptor } from '../net/acceptor.ts'
import { explainBindError } from '../net/bind-error.ts'
import { callHandler } from '../net/call-handler.ts'
import { toSystemError } from '../../../common/base/system-error.ts'
import { ServerHandshakes } from './server-handshakes.ts'
import { REFUSAL_LINGER_MS, TlsCaller } from './tls-caller.ts'
import { type TlsParts, parseTlsAddress } from './tls-parts.ts'

const UNLIMITED: Hardening = { maxConnectionsPerAddress: 2 ** 31 }

/** Accepts TLS connections, and keeps reloading any certificate files while it is bound. */
export class TlsBinding implements Binding {
  readonly #handler: BindingHandler
  readonly #acceptor: Acceptor<TlsCaller>
  readonly #reloading = new Subscription()
  readonly #started: Promise<void>
  #isClosing = false

  constructor(parts: TlsParts, endpoint: string, options: BindOptions, handler: BindingHandler) {
    const { authenticator } = parts
    const handshakes = new ServerHandshakes(authenticator.createServer(this.#reloading))
    const shared = { ...parts, options, handshakes }
    this.#handler = handler
    this.#acceptor = new Acceptor(
      (socket, address, onFrame) => new TlsCaller(socket, address, shared, onFrame),
      { ...(options.hardening ?? UNLIMITED), exempt: options.exempt },
      {
        frame: (connection, frame) => this.#notify(() => handler.frame(connection, frame)),
        disconnected: (connection) => this.#notify(() => handler.disconnected(connection)),
        limited: (detail) => this.#notify(() => handler.limited?.(detail)),
      },
    )
    this.#reloading.add(authenticator.distrusted.subscribe(() => this.#dismiss(() => true)))
    this.#started = this.#bind(endpoint, options).then(
      (bound) => this.#notify(() => handler.bound(bound)),
      (error: unknown) => {
        this.#notify(() => handler.failed(toSystemError(error)))
        this.close(0)
      },
    )
  }

  send(connection: ConnectionId, frame: Frame): void {
    if (!this.#isClosing) this.#acceptor.send(connection, frame)
  }

  throttle(connection: ConnectionId, frame: Frame): void {
    this.#acceptor.throttle(connection, frame)
  }

  provenPids(connection: ConnectionId): readonly Pid[] {
    return this.#acceptor.connections.get(connection)?.pids ?? []
  }

  disconnect(pid: Pid): void {
    this.#dismiss(({ pids }) => pids.includes(pid))
  }

  close(lingerMs: number): void {
    if (this.#isClosing) return
    this.#isClosing = true
    this.#reloading.unsubscribe()
    void this.#started
      .then(() => this.#acceptor.close(lingerMs))
      .then(() => callHandler(() => this.#handler.closed()))
  }

  async #bind(endpoint: string, { security }: BindOptions): Promise<string> {
    const address = parseTlsAddress(endpoint, 'bind', security)
    return this.#acceptor.bind(address).catch(async (error: unknown) => {
      throw await explainBindError(toSystemError(error), address)
    })
  }

  #dismiss(matches: (caller: TlsCaller) => boolean): void {
    const callers = [...this.#acceptor.connections.values()].filter(matches)
    runtime.setImmediate(() => {
      for (const caller of callers) caller.close(REFUSAL_LINGER_MS)
    })
  }

  #notify(callback: () => void): void {
    if (!this.#isClosing) callHandler(callback)
  }
}
