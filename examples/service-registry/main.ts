/** Service registry: services are listed while they live, and a watcher sees them come and go. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createNode } from 'rx-cluster'
import { type Store, connectStore, fileStorage, openStore } from 'rx-cluster/raft'
import {
  concatMap,
  lastValueFrom,
  pairwise,
  retry,
  share,
  startWith,
  switchMap,
  take,
  takeUntil,
  tap,
  throwError,
  timer,
} from 'rxjs'
import { localConfig } from '../local-config.ts'

// Nodes 1 to 3 keep the registry. The services run on 4 and 5, which only use it.
const members = [1, 2, 3]
const config = await localConfig('service-registry', 5)
const folder = await mkdtemp(join(tmpdir(), 'registry-'))
const nodes = await Promise.all(config.peers.map(({ pid }) => createNode(config, pid)))
const stores = nodes.map((node) => {
  const options = { group: 'services', members }
  if (!members.includes(node.pid)) return connectStore(node, options)
  const storage = fileStorage(join(folder, `${node.pid}`))
  return openStore(node, { ...options, storage })
})
const [registry, api, files] = stores.slice(2) as [Store, Store, Store]

/** Registers an address while it is subscribed to. After a crash it is gone in 2 to 3.5 s. */
function register(store: Store, name: string, address: string) {
  // Do not retry if the group was replaced, because this client never works again.
  const delay = (error: { code?: string }) =>
    error.code === 'GROUP_REPLACED' ? throwError(() => error) : timer(1_000)
  return store.lease(2_000).pipe(
    switchMap((lease) => store.put(`services/${name}`, address, { lease })),
    tap({ error: console.error }),
    // Register again if a pause or an outage has ended the lease.
    retry({ delay }),
    takeUntil(store.closing),
  )
}

/** Emits a line for each service that comes or goes. Unlike `watch`, `watchMap` survives a long lag. */
function changesOf(store: Store) {
  return store.watchMap('services/').pipe(
    startWith(new Map<string, unknown>()),
    pairwise(),
    concatMap(([before, after]) => {
      const added = [...after.keys()].filter((key) => !before.has(key))
      const removed = [...before.keys()].filter((key) => !after.has(key))
      return [...added.map((key) => `${key} is up`), ...removed.map((key) => `${key} is gone`)]
    }),
    takeUntil(store.closing),
  )
}

const changes = changesOf(registry).pipe(
  tap((line) => console.log(line)),
  share(),
)
const sawTwoChanges = lastValueFrom(changes.pipe(take(2)))
const sawThreeChanges = lastValueFrom(changes.pipe(take(3)))

// Two services come.
const apiService = register(api, 'api', 'tcp://10.0.0.4:80').subscribe()
const fileService = register(files, 'files', 'tcp://10.0.0.5:21').subscribe()
await sawTwoChanges

// One of them goes.
apiService.unsubscribe()
await sawThreeChanges

fileService.unsubscribe()
// Closing waits until the registry has confirmed the release.
await files.close()
await Promise.all(nodes.map((node) => node.close()))
await rm(folder, { recursive: true })
