/** The fake host that an async simulation gives to `joinCluster` in place of a real machine. */
import type { NodeConfig } from './config/config.ts'
import type { LimitOptions } from '../common/model/limits.ts'
import type { Pid } from '../common/model/pid.ts'
import type { Environment } from '../common/ports/environment.ts'
import type { Transport } from '../common/ports/transport.ts'
import type { ClusterNode } from './cluster-node.ts'
import type { Setup } from './open-configured.ts'

/** A simulated process that currently has no open node. `open` creates one. */
export interface SimulatedHost {
  readonly pid: Pid
  readonly host: string
  readonly port: number
  /** The hosts of all simulated processes. */
  readonly hosts: readonly string[]
  /**
   * The pids of the processes that passed a fixed `pid` to `joinCluster`. All hosts share this set.
   */
  readonly permanentPids: Set<Pid>
  /** The simulation's node limits, which override those that the application passes. */
  readonly limits: LimitOptions
  readonly environment: Environment
  readonly transport: Transport
  open(config: NodeConfig, setup: Setup): ClusterNode
}
