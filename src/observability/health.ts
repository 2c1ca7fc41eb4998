/** The health of a node, for the probes of an orchestrator. */
import {
  A_BOOLEAN,
  checkArgument,
  checkOptions,
  integerFrom,
  withMethods,
} from '../common/model/check-arguments.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { replicaReports } from '../raft/replication/admin/node-replicas.ts'
import { type HealthProblem, problemsOf } from './node-problems.ts'
import { isUsable } from '../common/model/peer.ts'
import { servicesOf } from '../common/ports/node-services.ts'

const A_LINKED_NODE = withMethods('a node', 'close')
const OPTIONS = { optional: { min: integerFrom({ min: 0 }), replicas: A_BOOLEAN } }

/** Options for `health`. */
export interface HealthOptions {
  /**
   * How many links must be up for the node to be ready: a non-negative integer. Default: enough to
   * form a majority of the cluster together with this node.
   */
  readonly min?: number | undefined
  /** Whether every replica of the node must be ready too. Default: true. */
  readonly replicas?: boolean | undefined
}

/** The health of a node. */
export interface Health {
  /**
   * Always true, because the process is responding. Liveness never depends on peers: an
   * orchestrator restarts anything that is not live, and during a partition it would restart every
   * node.
   */
  readonly live: true
  /**
   * Whether at least `min` links are up, every replica is ready, and `close` has not been called.
   */
  readonly ready: boolean
  readonly isClosing: boolean
  /** How many links are up. */
  readonly up: number
  readonly min: number
  /**
   * How many peers the node has, excluding occasional clients and discovered peers that have shut
   * down.
   */
  readonly peers: number
  /**
   * What is wrong as far as this node can see, the gravest first, by the same rules as on the
   * dashboard. They do not affect `ready`. Absent if there are none.
   */
  readonly problems?: readonly HealthProblem[] | undefined
  /** The node's store and state machine replicas. Absent if the node has none. */
  readonly replicas?: readonly {
    readonly group: string
    /**
     * Whether the replica is a voter and is keeping up with a leader, that is, `state` is
     * `current`.
     */
    readonly ready: boolean
    /**
     * `current` if the replica is healthy. Otherwise a state such as `starting`, `cut-off`,
     * `diverged` or `failed`.
     */
    readonly state: string
    readonly role: string
    readonly leader: number | undefined
    /** A human-readable reason why the replica is not ready. */
    readonly problem: string | undefined
    /**
     * Problems that need attention but do not affect `ready`. Absent if there are none. The types
     * are `state-mismatch`, `snapshot-failed`, `disk-nearly-full`, `disk-stalled`, `disk-slow` and
     * `folder-missing`.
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
 * @param node the node to check. A node that is closing is live but not ready
 * @param options how many links must be up, and whether replicas count
 */
export function health(
  node: Pick<ClusterNode, 'links' | 'isClosing' | 'close'>,
  options: HealthOptions = {},
): Health {
  checkArgument('health', 'node', node, A_LINKED_NODE)
  checkOptions('health', options, OPTIONS)
  const { isClosing } = node
  const services = servicesOf(node.links)
  const counted = [...node.links.value].filter(
    ([pid, link]) => !link.occasional && !(link.goodbye && services?.isDiscovered(pid)),
  )
  const links = counted.map(([, link]) => link)
  const { min = Math.floor((links.length + 1) / 2) } = options
  const up = links.filter(({ state }) => isUsable(state)).length
  const replicas = replicaReports(node).map(({ group, state, role, leader, problem, warnings }) => {
    const replica = { group, ready: state === 'current', state, role, leader, problem }
    return warnings.length === 0
      ? replica
      : {
          ...replica,
          warnings: warnings.map(({ type, problem: text }) => ({ type, problem: text })),
        }
  })
  const areReady = options.replicas === false || replicas.every(({ ready }) => ready)
  const ready = up >= min && areReady && !isClosing
  const problems = isClosing ? [] : problemsOf(node, new Map(counted))
  const figures = { live: true, ready, isClosing, up, min, peers: links.length } as const
  const ofNode = problems.length === 0 ? figures : { ...figures, problems }
  return replicas.length === 0 ? ofNode : { ...ofNode, replicas }
}
