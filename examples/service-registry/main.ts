/**
 * Service registry: services are listed as long as they live, and a watcher sees who comes and
 * goes.
 */
import { type Store, connectStore, fileStorage, openStore } from 'rx-cluster/raft'
import { filter, firstValueFrom, map, switchMap, take, tap, toArray } from 'rxjs'
import { createNode } from 'rx-cluster'
import { join } from 'node:path'
import { localConfig } from '../local-config.ts'
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'

// Nodes 1 to 3 keep the registry. The services run on 4 and 5, which only use it.
const members = [1, 2, 3]
const config = await localConfig('service-registry', 5)
const folder = await mkdtemp(join(tmpdir(), 'registry-'))
const nodes = await Promise.all(config.peers.map(({ pid }) => createNode(config, pid)))
const stores = nodes.map((node) => {
  const group = { group: 'services', members }
  const storage = fileStorage(join(folder, `${node.pid}`))
  return members.includes(node.pid)
    ? openStore(node, { ...group, storage })
    : connectStore(node, group)
})
const [registry, api, files] = stores.slice(2) as [Store, Store, Store]

/** Registers an address while it is subscribed to. After a crash it is gone in 2 to 3.5 s. */
const register = (store: Store, name: string, address: string) =>
  store.lease(2_000).pipe(switchMap((lease) => store.put(`services/${name}`, address, { lease })))

const changes = firstValueFrom(
  registry.watch('services/').pipe(
    map((change) => (change.type === 'put' ? `${change.key} is up` : `${change.key} is gone`)),
    tap((line) => console.log(line)),
    take(3),
    toArray(),
  ),
)
// The watcher is there once a later read is answered.
await firstValueFrom(registry.get('services/'))
const apiService = register(api, 'api', 'tcp://10.0.0.4:80').subscribe()
const fileService = register(files, 'files', 'tcp://10.0.0.5:21').subscribe()
await firstValueFrom(registry.watchMap('services/').pipe(filter(({ size }) => size === 2)))
apiService.unsubscribe()
await changes
fileService.unsubscribe()
// Closing waits until the registry has confirmed the release.
await files.close()
await Promise.all(nodes.map((node) => node.close()))
