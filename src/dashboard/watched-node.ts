/** What the dashboard's streams need from their node. */
import type { Flow } from '../services/flow/flow.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import type { Environment } from '../common/ports/environment.ts'
import type { NodeServices } from '../common/ports/node-services.ts'

/** A node on which `serveDashboard` was called. */
export interface WatchedNode {
  readonly node: ClusterNode
  readonly services: NodeServices
  readonly flow: Flow
  readonly environment: Environment
  readonly allowsPayloads: boolean
  readonly name: string | undefined
}
