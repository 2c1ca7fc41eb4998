/** Span and attribute names, following the OpenTelemetry semantic conventions for messaging. */

/** The instrumentation scope of all spans and metrics. */
export const SCOPE = 'rx-cluster'

/**
 * The traced operations. By default, a span is named after its operation and the cluster, as in
 * `send orders`.
 */
export const OPERATION = {
  /** Lasts from subscribing to a request or a stream until it ends. */
  request: { name: 'request', type: undefined },
  /**
   * Lasts from `deliver` until its receipts. For `outbox`, `publish` and `track`, the span ends
   * immediately.
   */
  send: { name: 'send', type: 'send' },
  /** A handler of a request or a stream, or the listener of a topic message. */
  process: { name: 'process', type: 'process' },
} as const

/** The attributes of spans. */
export const ATTRIBUTE = {
  system: 'messaging.system',
  operationName: 'messaging.operation.name',
  operationType: 'messaging.operation.type',
  /** The cluster name, which has low cardinality. */
  destination: 'messaging.destination.name',
  messageId: 'messaging.message.id',
  serverAddress: 'server.address',
  serverPort: 'server.port',
  /** The code of a `ClusterError`, or the name of another error. */
  errorType: 'error.type',
  /** Set for named calls, following the semantic conventions for RPC. */
  rpcSystem: 'rpc.system.name',
  rpcMethod: 'rpc.method',
  /** This node's pid. `peer` is the other node's. */
  node: 'messaging.rx_cluster.node',
  peer: 'messaging.rx_cluster.peer',
  topic: 'messaging.rx_cluster.topic',
  /**
   * Set for store calls, following the database conventions. The namespace is the store's group.
   */
  dbSystem: 'db.system.name',
  dbOperation: 'db.operation.name',
  dbNamespace: 'db.namespace',
} as const

/** The names of the call duration histograms, following the RPC conventions. */
export const CALL_DURATION = {
  caller: 'rpc.client.call.duration',
  provider: 'rpc.server.call.duration',
} as const

/** The value of `messaging.system`, `rpc.system.name` and `db.system.name`. */
export const SYSTEM = 'rx_cluster'
