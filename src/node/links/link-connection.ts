/** A detachable wrapper around a link's transport connection. */
import type {
  ConnectOptions,
  ConnectionHandler,
  Connection,
  Frame,
  Transport,
} from '../../common/ports/transport.ts'

/**
 * Forwards a connection's callbacks to its link until it is detached. This keeps late callbacks of
 * an abandoned connection from reaching a link that has reconnected.
 */
export class LinkConnection implements ConnectionHandler {
  /** Undefined once the connection is detached or closed. */
  #handler: ConnectionHandler | undefined
  #connection: Connection | undefined

  constructor(handler: ConnectionHandler) {
    this.#handler = handler
  }

  dial(transport: Transport, endpoint: string, options: ConnectOptions): void {
    this.#connection = transport.connect(endpoint, options, this)
  }

  send(frame: Frame): void {
    this.#connection?.send(frame)
  }

  /** Passes all further events to another handler. */
  handOver(handler: ConnectionHandler): void {
    this.#handler = handler
  }

  /** Closes the connection, and allows `lingerMs` for pending frames to be sent. */
  detach(lingerMs: number): void {
    this.#handler = undefined
    this.#connection?.close(lingerMs)
  }

  queued(isQueued: boolean): void {
    this.#handler?.queued?.(isQueued)
  }

  progressed(): void {
    this.#handler?.progressed?.()
  }

  opened(): void {
    this.#handler?.opened()
  }

  frame(frame: Frame): void {
    this.#handler?.frame(frame)
  }

  closed(reason: string, error?: Error & { readonly code?: string | undefined }): void {
    const handler = this.#handler
    this.#handler = undefined
    handler?.closed(reason, error)
  }
}
