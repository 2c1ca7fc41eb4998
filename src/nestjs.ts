/**
 * A transport for NestJS microservices, and a module that owns a node.
 * @module rx-cluster/nestjs
 */
export { ClusterClient, type ClusterClientOptions } from './nestjs/cluster-client.ts'
export { ClusterContext } from './nestjs/cluster-context.ts'
export { ClusterHealthIndicator } from './nestjs/cluster-health-indicator.ts'
export {
  CLUSTER_NODE,
  CLUSTER_STORE,
  ClusterModule,
  type ClusterModuleAsyncOptions,
  type ClusterModuleJoinOptions,
  type ClusterModuleOptions,
} from './nestjs/cluster-module.ts'
export { ClusterServer, type ClusterServerOptions } from './nestjs/cluster-server.ts'
