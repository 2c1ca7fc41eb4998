/** The nodes of `ClusterModule.forTesting` that can reach each other. */
import type { Pid } from '../../common/model/pid.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { internalsOf } from '../../node/node-internals.ts'
import { openNode } from '../../node/open-node.ts'
import { systemEnvironment } from '../../common/runtime/system.ts'
import { memoryTransport } from '../../node/transports/memory/memory-transport.ts'

/**
 * The clusters by name. Each is removed with its last node, so that the next test starts afresh.
 */
const CLUSTERS = new Map<string | undefined, TestingCluster>()

/** A group of nodes that share one memory transport. */
export class TestingCluster {
  readonly #name: string | undefined
  readonly #transport = memoryTransport(systemEnvironment)
  readonly #nodes = new Set<ClusterNode>()
  #lastPid = 0
  #replica: ClusterNode | undefined

  private constructor(name: string | undefined) {
    this.#name = name
  }

  /**
   * Returns or creates the cluster with this name. Without a name, it creates a private cluster.
   */
  static named(name: string | undefined): TestingCluster {
    return CLUSTERS.get(name) ?? new TestingCluster(name)
  }

  /** Opens a node that is a peer of all others until it closes. */
  open(): ClusterNode {
    const pid = ++this.#lastPid
    const self = peerOf(pid)
    const peers = [...[...this.#nodes].map((other) => peerOf(other.pid)), self]
    const config = { cluster: this.#name ?? 'testing', peers }
    const node = openNode(config, pid, { transport: this.#transport })
    for (const other of this.#nodes) other.addPeer(self)
    this.#nodes.add(node)
    if (this.#name !== undefined) CLUSTERS.set(this.#name, this)
    node.closed.subscribe(() => {
      this.#nodes.delete(node)
      for (const other of this.#nodes) internalsOf(other).peers.forget(pid)
      if (this.#nodes.size === 0) CLUSTERS.delete(this.#name)
    })
    return node
  }

  /**
   * Returns the pid of the node that hosts the store. `node` becomes the host if no open node is.
   */
  replicaFor(node: ClusterNode): Pid {
    if (this.#replica?.isClosing !== false) this.#replica = node
    return this.#replica.pid
  }
}

function peerOf(pid: Pid): { readonly pid: Pid; readonly endpoint: string } {
  return { pid, endpoint: `inproc://testing-${pid}` }
}
