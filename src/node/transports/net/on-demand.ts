/** The ZeroMQ transport of a process. Its addon is loaded only for `tcp://` and `ipc://`. */
import { runtime } from '../../../common/runtime/runtime.ts'
import type { Connection, ConnectionHandler, Transport } from '../../../common/ports/transport.ts'

/**
 * The traits of the ZeroMQ transport, available before it is loaded. A hardened round trip takes
 * three event-loop turns: the usual one, and one more in each direction.
 */
export const ZMQ_TRAITS = { proves: 'keys', hardenedTurns: 3 } as const

/** A lazily loaded transport. `inproc://` endpoints work without loading it. */
export interface OnDemand {
  readonly transport: Transport
  /**
   * Loads the ZeroMQ addon. It must have resolved before an endpoint other than `inproc://` is
   * bound. It may be called again if it fails.
   */
  load(): Promise<unknown>
}

/**
 * Returns whether an endpoint is `inproc://`. Those bypass libzmq, which has no monitor events for
 * them.
 */
export function isInproc(endpoint: string): boolean {
  return endpoint.startsWith('inproc://')
}

/**
 * Creates the lazily loaded ZeroMQ transport.
 * @param importSockets loads the transport for `tcp://` and `ipc://`
 */
export function zmqOnDemand(inproc: Transport, importSockets: () => Promise<Transport>): OnDemand {
  let sockets: Transport | undefined
  let loading: Promise<Transport> | undefined
  const load = (): Promise<Transport> =>
    (loading ??= importSockets().then(
      (loaded) => (sockets = loaded),
      (error: unknown) => {
        loading = undefined
        throw error
      },
    ))
  const transport: Transport = {
    name: 'zmq',
    traits: ZMQ_TRAITS,
    bind: (endpoint, options, handler) =>
      (isInproc(endpoint) ? inproc : (sockets as Transport)).bind(endpoint, options, handler),
    connect: (endpoint, options, handler) =>
      (isInproc(endpoint) ? inproc : sockets)?.connect(endpoint, options, handler) ??
      connectLater(load(), (loaded) => loaded.connect(endpoint, options, handler), handler),
    descriptorBudget: (...demand) => sockets?.descriptorBudget?.(...demand),
  }
  return { transport, load }
}

/**
 * Connects once the addon has loaded, for an `inproc://` node that has been given a `tcp://` or
 * `ipc://` peer. A failure to load closes the connection with that error.
 */
function connectLater(
  loading: Promise<Transport>,
  connect: (loaded: Transport) => Connection,
  handler: ConnectionHandler,
): Connection {
  let connection: Connection | undefined
  let isClosed = false
  loading.then(
    (loaded) => {
      if (isClosed) runtime.setImmediate(() => handler.closed('closed'))
      else connection = connect(loaded)
    },
    (error: Error) => runtime.setImmediate(() => handler.closed(error.message, error)),
  )
  return {
    send: (frame) => connection?.send(frame),
    close: (lingerMs) => {
      isClosed = true
      connection?.close(lingerMs)
    },
  }
}
