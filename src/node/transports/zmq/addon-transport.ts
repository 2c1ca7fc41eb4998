/** The ZeroMQ transport: frames between processes, over `tcp://` and `ipc://`. */
import type { Transport } from '../../../common/ports/transport.ts'
import { type Addon, DEFAULT_TUNING, Sockets, type ZmqTuning } from './sockets.ts'
import { ZmqBinding } from './zmq-binding.ts'
import { descriptorBudget } from '../net/descriptors.ts'
import { ZmqConnection } from './zmq-connection.ts'
import { ZMQ_TRAITS } from '../net/on-demand.ts'

/**
 * The file descriptors per peer: one for the dialling socket, two for its monitor, and one each for
 * the outgoing and incoming connection.
 */
const DESCRIPTORS_PER_CONNECTION = 5
/**
 * The file descriptors per peer on a hardened node. It also needs both ends of two relays, and a
 * ZeroMQ socket for the incoming connection.
 */
const DESCRIPTORS_PER_HARDENED_CONNECTION = 10

/** Options of a ZeroMQ transport; `DEFAULT_TUNING` holds the defaults. */
export type ZmqTransportOptions = Partial<ZmqTuning>

/**
 * Creates a transport over ZeroMQ with a context of its own. One per process is enough.
 *
 * The context is created by the first `bind` or `connect`. Nothing keeps the process alive once
 * everything is closed. A worker thread that ends by itself closes its sockets; a worker that is
 * terminated from outside must close everything first, or the addon aborts the process.
 */
export function addonTransport(addon: Addon, options: ZmqTransportOptions = {}): Transport {
  const sockets = new Sockets(addon, { ...DEFAULT_TUNING, ...options })
  return {
    name: 'zmq',
    traits: ZMQ_TRAITS,
    bind: (endpoint, limits, handler) => new ZmqBinding(sockets, endpoint, limits, handler),
    connect: (endpoint, limits, handler) => new ZmqConnection(sockets, endpoint, limits, handler),
    descriptorBudget: (connections, isHardened) =>
      descriptorBudget(
        connections,
        sockets.pendingConnections,
        isHardened ? DESCRIPTORS_PER_HARDENED_CONNECTION : DESCRIPTORS_PER_CONNECTION,
      ),
  }
}
