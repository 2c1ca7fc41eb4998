/** Uses the parts of the library that read files or sync them. */
import { equal, ok } from 'node:assert/strict'
import { createNode, durableState } from 'rx-cluster'
import { backupStore, fileStorage, openStore, restoreStore } from 'rx-cluster/raft'
import { simulate } from 'rx-cluster/testing'
import { firstValueFrom, switchMap, tap, timer } from 'rxjs'

ok(process.versions.pnp)
let ticks = 0
const protocol = () => timer(5).pipe(tap(() => ticks++))
simulate({ peers: 2, protocol }, (world) => world.run(100))
equal(ticks, 2)

const node = await createNode('config.json', 1)
await firstValueFrom(durableState(node, 'data/state', 0).pipe(switchMap((state) => state.save(1))))
const store = openStore(node, { group: 'stock', members: [1], storage: fileStorage('data/store') })
await firstValueFrom(store.put('lamps', 9))
await backupStore(store, 'backup.jsonl')
await firstValueFrom(store.put('lamps', 0))
await restoreStore(store, 'backup.jsonl', { overwrite: true })
equal((await firstValueFrom(store.get('lamps'))).value, 9)
await store.close()
await node.close()
console.log('restored')
