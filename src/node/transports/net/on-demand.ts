/** The ZeroMQ transport of a process. Its addon is loaded only for `tcp://` and `ipc://`. */
import { runtime } from '../../../common/runtime/runtime.ts'
import type { Connection, ConnectionHandler, Transport } from '../../../common/ports/transport.ts'

/** The traits of ZeroMQ, known before it is loaded. Hardening adds a turn in each direction. */
export const ZMQ_TRAITS = { proves: 'keys', hardenedTurns: 3 } as const

/** A transport, of which `inproc://` works at once. */
export interface OnDemand {
  readonly transport: Transport
  /** Must have resolved before any other endpoint is bound. It may be called again if it fails. */
  load(): Promise<unknown>
}

/** Returns whether an endpoint is in this process. libzmq has no monitor events for those. */
export function isInproc(endpoint: string): boolean {
  return endpoint.startsWith('inproc://')
}

/** @param importSockets loads the transport of the other endpoints */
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

/** An `inproc://` node has got a peer with a socket. A failure to load is the link's reason. */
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
