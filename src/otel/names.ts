/** The names of spans and attributes, by the semantic conventions for messaging. */

/** The scope of all spans and metrics. */
export const SCOPE = 'rx-cluster'

/** What a span is about; its name is the operation and the cluster: `send orders`. */
export const OPERATION = {
  /** From the subscription of `request` to its reply. */
  request: { name: 'request', type: undefined },
  /** From `deliver` to its receipts; of an outbox, only a moment. */
  send: { name: 'send', type: 'send' },
  /** The handler of `replyWith` or `handle`. */
  process: { name: 'process', type: 'process' },
} as const

/** The attributes of spans. */
export const ATTRIBUTE = {
  system: 'messaging.system',
  operationName: 'messaging.operation.name',
  operationType: 'messaging.operation.type',
  /** The name of the cluster, of which there are few. */
  destination: 'messaging.destination.name',
  messageId: 'messaging.message.id',
  serverAddress: 'server.address',
  serverPort: 'server.port',
  /** The code of a `ClusterError`, or the name of another error. */
  errorType: 'error.type',
  /** For a call that has a name, by the conventions for RPC. */
  rpcSystem: 'rpc.system.name',
  rpcMethod: 'rpc.method',
  /** The pid of this node, and that of the other one. */
  node: 'messaging.rx_cluster.node',
  peer: 'messaging.rx_cluster.peer',
  topic: 'messaging.rx_cluster.topic',
  /** For a call of a store, by the conventions for databases. The namespace is its group. */
  dbSystem: 'db.system.name',
  dbOperation: 'db.operation.name',
  dbNamespace: 'db.namespace',
} as const

/** The histograms of calls, by the conventions for RPC. */
export const CALL_DURATION = {
  caller: 'rpc.client.call.duration',
  provider: 'rpc.server.call.duration',
} as const

/** The value of `messaging.system`, `rpc.system.name` and `db.system.name`. */
export const SYSTEM = 'rx_cluster'
