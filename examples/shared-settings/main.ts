/** Shared settings: every node follows them, and simultaneous changes are all kept. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as t from 'io-ts'
import { createNode } from 'rx-cluster'
import { fileStorage, openStore } from 'rx-cluster/raft'
import { filter, firstValueFrom, map } from 'rxjs'
import { localConfig } from '../local-config.ts'

const Settings = t.type({ workers: t.number })
const config = await localConfig('shared-settings', 3)
const folder = await mkdtemp(join(tmpdir(), 'settings-'))
const nodes = await Promise.all(config.peers.map(({ pid }) => createNode(config, pid)))
const stores = nodes.map((node) => {
  const storage = fileStorage(join(folder, `${node.pid}`))
  return openStore(node, { group: 'settings', members: [1, 2, 3], storage, schema: Settings })
})
type SettingsStore = (typeof stores)[number]

/** `update` tries again if another node wrote first. */
function addWorker(store: SettingsStore) {
  return store.update('settings', (settings) => ({ workers: (settings?.workers ?? 0) + 1 }))
}

/** Watches the settings until every node has added its worker. */
async function follow(store: SettingsStore, pid: number): Promise<void> {
  const complete = store.watchMap().pipe(
    map((values) => values.get('settings')?.workers),
    filter((workers) => workers === stores.length),
  )
  const workers = await firstValueFrom(complete)
  console.log(`node ${pid} has ${workers} workers`)
}

const followers = stores.map((store, index) => follow(store, index + 1))
await Promise.all(stores.map(addWorker))
await Promise.all(followers)

await Promise.all(nodes.map((node) => node.close()))
await rm(folder, { recursive: true })
