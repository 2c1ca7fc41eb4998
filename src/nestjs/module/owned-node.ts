/** The node and the store of a `ClusterModule`, and the order in which they close. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { fileStorage } from '../../raft/storage/file-storage.ts'
import { connectStore } from '../../raft/store/client/connect-store.ts'
import type { ClientOptions, Store } from '../../raft/store/client/store.ts'
import { openStore } from '../../raft/store/server/open-store.ts'
import { logToNest } from '../shared/log-to-nest.ts'
import { usersOf, whenSent } from '../shared/node-users.ts'
import { TestingCluster } from './testing-cluster.ts'

type AnyStore = Pick<Store, 'close'>

/**
 * Owns the node and the store. As a provider of a global module, it shuts down after other modules.
 */
export class OwnedNode {
  readonly node: ClusterNode
  store: AnyStore | undefined
  #folder: string | undefined

  constructor(node: ClusterNode) {
    this.node = node
    logToNest(node)
  }

  /**
   * Opens a node on the memory transport.
   * @param name the cluster to join; without it, the node stays alone
   */
  static async inMemory(store: boolean | ClientOptions, name?: string): Promise<OwnedNode> {
    const cluster = TestingCluster.named(name)
    const owned = new OwnedNode(cluster.open())
    if (store === false) return owned
    return owned.withStore(async (node) => {
      const member = cluster.replicaFor(node)
      const options = { ...(store !== true && store), group: 'testing', members: [member] }
      if (member !== node.pid) return connectStore(node, options)
      owned.#folder = await mkdtemp(join(tmpdir(), 'rx-cluster-'))
      return openStore(node, { ...options, storage: fileStorage(owned.#folder) })
    })
  }

  /** Opens the store. Closes the node if that fails, because Nest then calls no shutdown hook. */
  async withStore(open?: (node: ClusterNode) => AnyStore | Promise<AnyStore>): Promise<this> {
    try {
      this.store = await open?.(this.node)
      return this
    } catch (error) {
      await this.onApplicationShutdown()
      throw error
    }
  }

  async onApplicationShutdown(): Promise<void> {
    try {
      await this.store?.close()
    } finally {
      const { events, flushes } = usersOf(this.node)
      await whenSent(events, flushes)
      await this.node.close()
      if (this.#folder !== undefined) await rm(this.#folder, { recursive: true, force: true })
    }
  }
}
