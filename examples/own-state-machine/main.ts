/** Your own state machine: seats are sold on two nodes, and none of them twice. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createNode } from 'rx-cluster'
import { type StateMachine, fileStorage, openReplica } from 'rx-cluster/raft'
import { localConfig } from '../local-config.ts'

type Order = { readonly seat: string; readonly buyer: string }

/** Maps each seat to its buyer. A command is an order, and its result says whether it succeeded. */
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
const offices = nodes.map((node) => {
  const storage = fileStorage(join(folder, `${node.pid}`))
  return openReplica(node, { group: 'seats', members: [1, 2, 3], storage, machine: seats })
})
const [north, south] = offices
if (north === undefined || south === undefined) throw new Error('two offices sell seats')

// Both offices sell the same seat at the same time.
const [ada, grace] = await Promise.all([
  north.propose({ seat: '7A', buyer: 'Ada' }),
  south.propose({ seat: '7A', buyer: 'Grace' }),
])
console.log('exactly one buyer has it:', ada.result !== grace.result)

const winner = ada.result ? 'Ada' : 'Grace'
const owner = await south.read((sold) => sold.get('7A'))
console.log('both offices know who:', owner === winner)

await Promise.all(nodes.map((node) => node.close()))
await rm(folder, { recursive: true })
