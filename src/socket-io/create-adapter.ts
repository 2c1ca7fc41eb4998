/** The function `createAdapter`. */
import * as base from 'socket.io-adapter'
import { A_TEXT } from '../common/handlers/service-rules.ts'
import type { Sink } from '../common/handlers/sink.ts'
import {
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
}

const A_NODE = withMethods('a node', 'deliver', 'bound')
const OPTIONS = { optional: { topic: A_TEXT, missed: A_SINK } }

/**
 * Returns a Socket.IO adapter that reaches the servers on all nodes of a cluster.
 *
 *     const io = new Server(httpServer, { adapter: createAdapter(node) })
 *
 * Broadcasts arrive at most once, and in their sender's order. Closing the server does not close
 * the node.
 *
 * @throws ClusterError `TRANSPORT_UNAVAILABLE` if `socket.io-adapter` is too old, and
 *   `INVALID_ARGUMENT` if an option is invalid
 */
export function createAdapter(
  node: ClusterNode,
  options: AdapterOptions = {},
): (namespace: unknown) => base.Adapter {
  checkArgument('createAdapter', 'node', node, A_NODE)
  checkOptions('createAdapter', options, OPTIONS)
  // A peer range would make npm refuse the whole package in a project with an older Socket.IO.
  // Version 2.5.3 has the base class, but not the types of its messages.
  if (base.ClusterAdapterWithHeartbeat === undefined || base.MessageType === undefined) {
    throw new ClusterError(
      'TRANSPORT_UNAVAILABLE',
      'rx-cluster/socket.io needs socket.io-adapter 2.5.4 or later, and the installed version ' +
        'lacks the base class for cluster adapters: run npm install socket.io@4 socket.io-adapter@2',
    )
  }
  const hub = new Hub(node, options.topic ?? 'socket.io', options.missed)
  // Socket.IO calls this with `new`, which an arrow function refuses.
  return function adapterOf(namespace) {
    return new NamespaceAdapter(namespace, hub)
  }
}
