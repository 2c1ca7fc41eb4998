/** The health of a node, for the probes of an orchestrator. */
import {
  A_BOOLEAN,
  checkArgument,
  checkOptions,
  integerFrom,
  withMethods,
} from '../model/check-arguments.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { replicaReports } from '../replication/admin/node-replicas.ts'
import { isUsable } from '../model/peer.ts'
import { servicesOf } from '../ports/node-services.ts'

const A_LINKED_NODE = withMethods('a node', 'close')
const OPTIONS = { optional: { min: integerFrom({ min: 0 }), replicas: A_BOOLEAN } }

/** Options of `health`. */
export interface HealthOptions {
  /**
   * How many links must be up for a node that is ready: an integer of at least 0. Default: as many
   * as make a majority of the cluster, with this node.
   */
  readonly min?: number | undefined
  /** Whether every replica of the node must be ready too. Default: true. */
  readonly replicas?: boolean | undefined
}

/** The health of a node. */
export interface Health {
  /**
   * Always true: the process answers. It never depends on peers, because an orchestrator restarts
   * what is not live, and during a partition that would be every node.
   */
  readonly live: true
  /** Whether at least `min` links are up, every replica is ready, and `close` was not called. */
  readonly ready: boolean
  readonly isClosing: boolean
  /** How many links are up. */
  readonly up: number
  readonly min: number
  /** How many peers the node has, without occasional clients and discovered peers that closed. */
  readonly peers: number
  /** The node's replicas of stores and state machines; absent if it has none. */
  readonly replicas?: readonly {
    readonly group: string
    /** Whether it is a voter that keeps up with a leader: `state` is `current`. */
    readonly ready: boolean
    /** `current`, or what is wrong: `starting`, `cut-off`, `diverged`, `failed` and others. */
    readonly state: string
    readonly role: string
    readonly leader: number | undefined
    /** Why it has failed, or what it waits for, for people. */
    readonly problem: string | undefined
    /**
     * What needs attention but does not affect `ready`; absent if there is nothing. The types are
     * `state-mismatch`, `snapshot-failed` and `disk-nearly-full`.
     */
    readonly warnings?: readonly { readonly type: string; readonly problem: string }[]
  }[]
}

/**
 * Returns whether a node is live, and whether it is ready for work.
 *
 * ```ts no-run
 * import { createNode, health } from 'rx-cluster'
 *
 * const node = await createNode('cluster.json', 1)
 * const { live, ready, up, peers } = health(node)
 * ```
 *
 * @param node the node; one that is closing is live, and not ready
 * @param options how many links must be up, and whether replicas count
 * @throws ClusterError `INVALID_ARGUMENT` for an argument that is not valid
 */
export function health(
  node: Pick<ClusterNode, 'links' | 'isClosing' | 'close'>,
  options: HealthOptions = {},
): Health {
  checkArgument('health', 'node', node, A_LINKED_NODE)
  checkOptions('health', options, OPTIONS)
  const { isClosing } = node
  const services = servicesOf(node.links)
  const links = [...node.links.value]
    .filter(([pid, link]) => !link.occasional && !(link.goodbye && services?.isDiscovered(pid)))
    .map(([, link]) => link)
  const { min = Math.floor((links.length + 1) / 2) } = options
  const up = links.filter(({ state }) => isUsable(state)).length
  const replicas = replicaReports(node).map(({ group, state, role, leader, problem, warnings }) => {
    const replica = { group, ready: state === 'current', state, role, leader, problem }
    return warnings.length === 0 ? replica : { ...replica, warnings }
  })
  const areReady = options.replicas === false || replicas.every(({ ready }) => ready)
  const ready = up >= min && areReady && !isClosing
  const ofNode = { live: true, ready, isClosing, up, min, peers: links.length } as const
  return replicas.length === 0 ? ofNode : { ...ofNode, replicas }
}
