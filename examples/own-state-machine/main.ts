/** State machine of one's own: seats are sold on two nodes, and none of them twice. */
import { type StateMachine, fileStorage, openReplica } from 'rx-cluster/raft'
import { firstValueFrom, forkJoin } from 'rxjs'
import { createNode } from 'rx-cluster'
import { join } from 'node:path'
import { localConfig } from '../local-config.ts'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'

type Order = { readonly seat: string; readonly buyer: string }

/** Who has each seat. A command says what a buyer wants, and its result whether it was sold. */
const seats: StateMachine<Map<string, string>, Order, boolean> = {
  initial: () => new Map(),
  apply: (sold, { seat, buyer }) => {
    if (sold.has(seat)) return false
    sold.set(seat, buyer)
    return true
  },
}

const config = await localConfig('theatre', 3)
const folder = await mkdtemp(join(tmpdir(), 'seats-'))
const nodes = await Promise.all([1, 2, 3].map((pid) => createNode(config, pid)))
const [north, south] = nodes.map((node) => {
  const storage = fileStorage(join(folder, `${node.pid}`))
  return openReplica(node, { group: 'seats', members: [1, 2, 3], storage, machine: seats })
})
if (north === undefined || south === undefined) throw new Error('two offices sell seats')

// Both offices sell the same seat at the same time.
const orders = [
  north.propose({ seat: '7A', buyer: 'Ada' }),
  south.propose({ seat: '7A', buyer: 'Grace' }),
]
const [ada, grace] = await firstValueFrom(forkJoin(orders))
console.log('exactly one buyer has it:', ada?.result !== grace?.result)
const buyer = await firstValueFrom(south.read((sold) => sold.get('7A')))
console.log('both offices know who:', buyer === (ada?.result === true ? 'Ada' : 'Grace'))
await Promise.all(nodes.map((node) => node.close()))
await rm(folder, { recursive: true })
