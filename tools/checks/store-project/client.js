/** The fourth process: keeps the workers busy, and uses the store meanwhile. */
import { deepStrictEqual, ok } from 'node:assert'
import { createNode, request } from 'rx-cluster'
import { connectStore } from 'rx-cluster/raft'
import { firstValueFrom as first, skip } from 'rxjs'

const members = [1, 2, 3]
const jobs = Array.from({ length: 50 }, (_, index) => index)

const node = await createNode('cluster.json', 4)
const store = connectStore(node, { group: 'stock', members })
node.inbox.subscribe()
for (const pid of members) for (const msg of jobs) node.outbox.next({ pid, msg })

for (let chairs = 0; chairs < 10; chairs++) {
  await first(store.put('chairs', chairs))
  deepStrictEqual((await first(store.get('chairs'))).value, chairs)
}
await first(store.watch('done/', { from: 1 }).pipe(skip(members.length * jobs.length - 1)))
deepStrictEqual((await first(store.get('lamps'))).value, 9)

for (const pid of members) {
  const { msg } = await first(request(node, { pid, msg: 'status' }, { timeoutMs: 30_000 }))
  deepStrictEqual(msg.seen, [...jobs, 'status'])
  ok(msg.pauses > 0, `the worker of node ${pid} never paused it`)
}
await store.close()
await node.close()
