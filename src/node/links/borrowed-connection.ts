/** Lets a member list request and a link share one connection, which saves a handshake. */
import type { Connection, ConnectionHandler, Frame } from '../../common/ports/transport.ts'
import type { LinkConnection } from './link-connection.ts'

/** The connection left open by a finished member list request. A new link may take it over. */
export interface SpareConnection {
  readonly endpoint: string
  readonly connection: LinkConnection
  /** The peer's authenticated public key; undefined without keys. */
  readonly serverKey: Uint8Array | undefined
  isTaken: boolean
}

/**
 * The member list requests that are using one link's connection. Each recognizes its answer by the
 * nonce.
 */
export class Borrowers {
  readonly #handlers = new Set<Pick<ConnectionHandler, 'frame'>>()

  add(handler: Pick<ConnectionHandler, 'frame'>, send: Connection['send']): Connection {
    this.#handlers.add(handler)
    return { send, close: () => void this.#handlers.delete(handler) }
  }

  /**
   * Passes a frame to all pending requests. An answer that arrives after its request has ended is
   * dropped.
   */
  frame(parts: Frame): void {
    for (const handler of [...this.#handlers]) handler.frame(parts)
  }
}
