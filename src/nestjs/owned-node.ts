/** The node and the store of a `ClusterModule`, and the order in which they close. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ClusterNode } from '../node/cluster-node.ts'
import { openNode } from '../node/open-node.ts'
import { systemEnvironment } from '../ports/system.ts'
import { fileStorage } from '../storage/file-storage.ts'
import type { ClientOptions, Store } from '../store/client/store.ts'
import { openStore } from '../store/server/open-store.ts'
import { memoryTransport } from '../transports/memory/memory-transport.ts'
import { usersOf } from './node-users.ts'

type AnyStore = Pick<Store, 'close'>

/** A provider of a global module, whose shutdown hook Nest calls after those of other modules. */
export class OwnedNode {
  readonly node: ClusterNode
  store: AnyStore | undefined
  #folder: string | undefined

  constructor(node: ClusterNode) {
    this.node = node
  }

  /** Opens a cluster of one node that has no sockets. */
  static async inMemory(store: boolean | ClientOptions): Promise<OwnedNode> {
    const config = { cluster: 'testing', peers: [{ pid: 1, endpoint: 'inproc://testing' }] }
    const owned = new OwnedNode(
      openNode(config, 1, { transport: memoryTransport(systemEnvironment) }),
    )
    if (store === false) return owned
    return owned.withStore(async (node) => {
      owned.#folder = await mkdtemp(join(tmpdir(), 'rx-cluster-'))
      const storage = fileStorage(owned.#folder)
      return openStore(node, {
        ...(store !== true && store),
        group: 'testing',
        members: [1],
        storage,
      })
    })
  }

  /** Closes the node if `open` fails, because Nest then calls no hook. */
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
      await Promise.all(usersOf(this.node).events)
      await this.node.close()
      if (this.#folder !== undefined) await rm(this.#folder, { recursive: true, force: true })
    }
  }
}
