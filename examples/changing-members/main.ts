/** Changing members: a fourth node joins a replicated counter, and the first one leaves. */
import { type Replica, fileStorage, openReplica } from 'rx-cluster/raft'
import { type ClusterNode, createNode } from 'rx-cluster'
import { firstValueFrom, lastValueFrom, mergeMap, range } from 'rxjs'
import { join } from 'node:path'
import { localConfig } from '../local-config.ts'
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'

type Counter = Replica<{ count: number }, number, number>

const machine = {
  initial: () => ({ count: 0 }),
  apply: (state: { count: number }, by: number) => (state.count += by),
}
const config = await localConfig('changing-members', 4)
const folders = await mkdtemp(join(tmpdir(), 'members-'))
const nodes: ClusterNode[] = []

/** Starts a node with a replica. The `members` of one that joins include itself. */
async function start(pid: number, members: readonly number[]): Promise<Counter> {
  const node = await createNode(config, pid)
  nodes.push(node)
  return openReplica(node, {
    group: 'counter',
    members,
    storage: fileStorage(join(folders, `${pid}`)),
    machine,
  })
}

const founders = await Promise.all([1, 2, 3].map((pid) => start(pid, [1, 2, 3])))
const [first, second] = founders as [Counter, Counter]
await lastValueFrom(range(100).pipe(mergeMap(() => first.propose(1), 10)))

const fourth = await start(4, [1, 2, 3, 4])
const add = config.peers.filter(({ pid }) => pid === 4)
const { voters } = await firstValueFrom(second.change({ add, remove: [1] }))
console.log(`members: ${voters.join(', ')}`)
await first.close()

await firstValueFrom(fourth.propose(1))
console.log(`node 4 has counted to ${await firstValueFrom(fourth.read(({ count }) => count))}`)
await Promise.all(nodes.map((node) => node.close()))
