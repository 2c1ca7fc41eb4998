/** The function `createAdapter`. */
import type { Namespace } from 'socket.io'
import * as base from 'socket.io-adapter'
import { isPromiseLike } from '../common/base/fields.ts'
import { A_TEXT } from '../common/handlers/service-rules.ts'
import type { Sink } from '../common/handlers/sink.ts'
import {
  A_BOOLEAN,
  A_SINK,
  checkArgument,
  checkOptions,
  withMethods,
} from '../common/model/check-arguments.ts'
import { ClusterError } from '../common/model/cluster-error.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import type { Missed } from '../services/flow/topics/topic-carrier.ts'
import { Hub } from './hub.ts'
import { NamespaceAdapter } from './namespace-adapter.ts'

/** Options for `createAdapter`. */
export interface AdapterOptions {
  /** The topic that carries the messages. Give each application its own. Default: `socket.io`. */
  readonly topic?: string | undefined
  /**
   * Notified when the clients of this server may have missed broadcasts from another node, once for
   * all namespaces. If omitted, each outage of a node causes a warning.
   */
  readonly missed?: Sink<Missed> | undefined
  /**
   * If true, this process has no clients, like one with the Redis emitter. It can broadcast and ask,
   * but no server waits for its answers. Default: false.
   *
   * While its thread is blocked, it can delay the join of a new server by 5 s.
   */
  readonly emitOnly?: boolean | undefined
}

const A_NODE = withMethods('a node', 'deliver', 'bound')
const OPTIONS = { optional: { topic: A_TEXT, missed: A_SINK, emitOnly: A_BOOLEAN } }

/**
 * Returns a Socket.IO adapter that reaches the servers on all nodes of a cluster.
 *
 *     const io = new Server(httpServer, { adapter: createAdapter(node) })
 *
 * Broadcasts arrive at most once, and in their sender's order. Closing the server does not close
 * the node.
 *
 * A first request, such as `fetchSockets`, can miss a server that has not answered within 1 s.
 * After a crash or a reset, requests wait up to 1 s for that server, but a running `emitWithAck`
 * waits for its whole timeout. `allSockets` ignores `local`.
 *
 * A server that was itself lost answers its requests alone until it has connected again. If it
 * wakes from a stall, it first waits for up to half their timeout, and its broadcasts wait behind
 * them. Requests to it wait behind the messages that were kept for it, and may time out on a slow
 * link.
 *
 * The node's close waits for requests that have begun. If a `disconnect` handler awaits something
 * before its request, wait for that handler before you close the node.
 *
 * @param node a node, or the promise of one. Local clients work at once, and up to 32 MiB of messages
 *   wait for the promise. If it rejects, its error becomes an unhandled rejection
 * @throws ClusterError `TRANSPORT_UNAVAILABLE` if `socket.io-adapter` is too old, and
 *   `INVALID_ARGUMENT` if an option is invalid. A Socket.IO before 4.4 throws the former when it
 *   gets the adapter
 */
export function createAdapter(
  node: ClusterNode | PromiseLike<ClusterNode>,
  options: AdapterOptions = {},
): (namespace: unknown) => base.Adapter {
  if (!isPromiseLike(node)) checkArgument('createAdapter', 'node', node, A_NODE)
  checkOptions('createAdapter', options, OPTIONS)
  // Check at run time, because a peer dependency range would make npm refuse this whole package
  // beside an older Socket.IO. Version 2.5.3 has the base class, but no `MessageType`.
  if (base.ClusterAdapter === undefined || base.MessageType === undefined) {
    throw new ClusterError(
      'TRANSPORT_UNAVAILABLE',
      'rx-cluster/socket.io needs socket.io-adapter 2.5.4 or later, and the installed version ' +
        'lacks the base class for cluster adapters: run npm install socket.io@4 socket.io-adapter@2',
    )
  }
  const hub = new Hub(options.topic ?? 'socket.io', options.missed)
  if (isPromiseLike(node)) void connectLater(hub, node)
  else hub.connect(node)
  // Not an arrow function, because Socket.IO calls it with `new`.
  return function adapterOf(namespace) {
    checkServer(namespace)
    return new NamespaceAdapter(namespace, hub, options.emitOnly === true)
  }
}

/**
 * Refuses a Socket.IO that cannot deliver the adapter's packets. It exposes no version, so this
 * looks for a method that came with 4.4.
 */
function checkServer(namespace: unknown): void {
  if ((namespace as Namespace).server.attachApp !== undefined) return
  throw new ClusterError(
    'TRANSPORT_UNAVAILABLE',
    'rx-cluster/socket.io needs Socket.IO 4.4 or later: run npm install socket.io@4',
  )
}

/**
 * Connects the hub once the node has joined. Rethrows a failure as an unhandled rejection, or an
 * isolated server would look healthy.
 */
async function connectLater(hub: Hub, joining: PromiseLike<ClusterNode>): Promise<void> {
  try {
    const node = await joining
    checkArgument('createAdapter', 'node', node, A_NODE)
    hub.connect(node)
  } catch (error) {
    hub.fail(error)
    throw error
  }
}
