/** Lets a request for the members share the connection of a link, which saves a handshake. */
import type { Connection, ConnectionHandler, Frame } from '../../common/ports/transport.ts'
import type { LinkConnection } from './link-connection.ts'

/** The open connection of an answered member request, which a new link may take over. */
export interface SpareConnection {
  readonly endpoint: string
  readonly connection: LinkConnection
  /** The key that the listener has proven; undefined without keys. */
  readonly serverKey: Uint8Array | undefined
  isTaken: boolean
}

/** The member requests on the connection of one link. Each picks its answer by the nonce. */
export class Borrowers {
  readonly #handlers = new Set<Pick<ConnectionHandler, 'frame'>>()

  add(handler: Pick<ConnectionHandler, 'frame'>, send: Connection['send']): Connection {
    this.#handlers.add(handler)
    return { send, close: () => void this.#handlers.delete(handler) }
  }

  /** An answer that comes too late is dropped. */
  frame(parts: Frame): void {
    for (const handler of [...this.#handlers]) handler.frame(parts)
  }
}
