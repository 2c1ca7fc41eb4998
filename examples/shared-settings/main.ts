/**
 * Shared settings: every process follows them, and two changes at once do not overwrite each other.
 */
import * as t from 'io-ts'
import { filter, firstValueFrom, map, tap } from 'rxjs'
import { fileStorage, openStore } from 'rx-cluster/raft'
import { createNode } from 'rx-cluster'
import { join } from 'node:path'
import { localConfig } from '../local-config.ts'
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'

const Settings = t.type({ workers: t.number })
const config = await localConfig('shared-settings', 3)
const folder = await mkdtemp(join(tmpdir(), 'settings-'))
const nodes = await Promise.all(config.peers.map(({ pid }) => createNode(config, pid)))
const stores = nodes.map((node) => {
  const storage = fileStorage(join(folder, `${node.pid}`))
  return openStore(node, { group: 'settings', members: [1, 2, 3], storage, schema: Settings })
})
type SettingsStore = (typeof stores)[number]

/** `update` tries again if another process wrote first. */
const addWorker = (store: SettingsStore) =>
  store.update('settings', (settings) => ({ workers: (settings?.workers ?? 0) + 1 }))

const followers = stores.map((store, at) =>
  firstValueFrom(
    store.watchMap().pipe(
      map((values) => values.get('settings')?.workers),
      filter((workers) => workers === stores.length),
      tap((workers) => console.log(`node ${at + 1} has ${workers} workers`)),
    ),
  ),
)
await Promise.all(stores.map(addWorker))
await Promise.all(followers)
await Promise.all(nodes.map((node) => node.close()))
