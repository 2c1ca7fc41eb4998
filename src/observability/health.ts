/** The health of a node, for the probes of an orchestrator. */
import { checkArgument, checkOptions, integerFrom, withMethods } from '../model/check-arguments.ts'
import type { ClusterNode } from '../node/cluster-node.ts'

const A_LINKED_NODE = withMethods('a node', 'close')
const OPTIONS = { optional: { min: integerFrom({ min: 0 }) } }

/** Options of `health`. */
export interface HealthOptions {
  /**
   * How many links must be up for a node that is ready: an integer of at least 0. Default: as many
   * as make a majority of the cluster, with this node.
   */
  readonly min?: number | undefined
}

/** The health of a node. */
export interface Health {
  /**
   * Always true: the process answers. It never depends on peers, because an orchestrator restarts
   * what is not live, and during a partition that would be every node.
   */
  readonly live: true
  /** Whether at least `min` links are up, and `close` was not called. */
  readonly ready: boolean
  readonly isClosing: boolean
  /** How many links are up. */
  readonly up: number
  readonly min: number
  /** How many peers the node has, without occasional clients. */
  readonly peers: number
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
 * @param options how many links must be up
 * @throws ClusterError `INVALID_ARGUMENT` for an argument that is not valid
 */
export function health(
  node: Pick<ClusterNode, 'links' | 'isClosing' | 'close'>,
  options: HealthOptions = {},
): Health {
  checkArgument('health', 'node', node, A_LINKED_NODE)
  checkOptions('health', options, OPTIONS)
  const { isClosing } = node
  const links = [...node.links.value.values()].filter(({ occasional }) => !occasional)
  const { min = Math.floor((links.length + 1) / 2) } = options
  const up = links.filter(({ state }) => state === 'up').length
  return { live: true, ready: up >= min && !isClosing, isClosing, up, min, peers: links.length }
}
