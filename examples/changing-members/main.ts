/** Changing members: a fourth node joins a replicated counter, and the first one leaves. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type ClusterNode, createNode } from 'rx-cluster'
import { type Replica, type StateMachine, fileStorage, openReplica } from 'rx-cluster/raft'
import { lastValueFrom, mergeMap, range } from 'rxjs'
import { localConfig } from '../local-config.ts'

type Counter = Replica<{ count: number }, number, number>

const machine: StateMachine<{ count: number }, number, number> = {
  initial: () => ({ count: 0 }),
  apply: (state, by) => {
    state.count += by
    return state.count
  },
}

const config = await localConfig('changing-members', 4)
const folder = await mkdtemp(join(tmpdir(), 'members-'))
const nodes: ClusterNode[] = []

/** Starts a node with a replica. A joining node lists itself in `members` too. */
async function start(pid: number, members: readonly number[]): Promise<Counter> {
  const node = await createNode(config, pid)
  nodes.push(node)
  return openReplica(node, {
    group: 'counter',
    members,
    storage: fileStorage(join(folder, `${pid}`)),
    machine,
  })
}

// Three nodes found the group, and count to 100 with ten commands in flight.
const founders = await Promise.all([1, 2, 3].map((pid) => start(pid, [1, 2, 3])))
const [first, second] = founders as [Counter, Counter]
const additions = range(100).pipe(mergeMap(() => first.propose(1), 10))
await lastValueFrom(additions)

// One change adds node 4 and removes node 1.
const fourth = await start(4, [1, 2, 3, 4])
const add = config.peers.filter(({ pid }) => pid === 4)
const { voters } = await second.change({ add, remove: [1] })
console.log(`members: ${voters.join(', ')}`)
await first.close()

await fourth.propose(1)
const count = await fourth.read((state) => state.count)
console.log(`node 4 has counted to ${count}`)

await Promise.all(nodes.map((node) => node.close()))
await rm(folder, { recursive: true })
