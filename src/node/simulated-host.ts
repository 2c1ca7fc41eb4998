/** What an async simulation gives `joinCluster` in place of a machine. */
import type { NodeConfig } from './config/config.ts'
import type { LimitOptions } from '../common/model/limits.ts'
import type { Pid } from '../common/model/pid.ts'
import type { Environment } from '../common/ports/environment.ts'
import type { Transport } from '../common/ports/transport.ts'
import type { ClusterNode } from './cluster-node.ts'
import type { Setup } from './open-configured.ts'

/** A simulated process that has no node at the moment. */
export interface SimulatedHost {
  readonly pid: Pid
  readonly host: string
  readonly port: number
  /** The hosts of all processes. */
  readonly hosts: readonly string[]
  /** The pids of the processes that have passed the option `pid`, shared by all. */
  readonly permanentPids: Set<Pid>
  /** They override the application's. */
  readonly limits: LimitOptions
  readonly environment: Environment
  readonly transport: Transport
  open(config: NodeConfig, setup: Setup): ClusterNode
}
