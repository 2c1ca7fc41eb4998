/** A replicated counter over the nodes of one process. */
import { firstValueFrom, lastValueFrom, mergeMap, range, toArray } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { memoryStorage, newDisk } from './memory-storage.ts'
import { openReplica } from '../../../src/raft/replication/open-replica.ts'
import { createNode } from '../../../src/index.ts'

const machine = {
  initial: () => ({ value: 0 }),
  apply: (state: { value: number }, by: number) => (state.value += by),
}

async function openGroup(name: string) {
  const members = [1, 2, 3]
  const peers = members.map((pid) => ({ pid, endpoint: `inproc://${name}-${pid}` }))
  const nodes = await Promise.all(members.map((pid) => createNode({ cluster: name, peers }, pid)))
  const replicas = nodes.map((node) =>
    openReplica(node, {
      group: 'counter',
      members,
      storage: memoryStorage(newDisk(node.pid + 100)),
      machine,
      electionTimeoutMs: 200,
    }),
  )
  const close = () => Promise.all(nodes.map((node) => node.close()))
  return { replicas, close }
}

describe('a replicated counter', () => {
  it('counts the commands of all replicas, and shows the same to all', async () => {
    const { replicas, close } = await openGroup('counts')
    const results = await Promise.all(
      replicas.map((replica) =>
        lastValueFrom(
          range(0, 100).pipe(
            mergeMap(() => replica.propose(1)),
            toArray(),
          ),
        ),
      ),
    )
    const values = results.flat().map(({ result }) => result)
    expect(values.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 300 }, (_, i) => i + 1))
    for (const replica of replicas) {
      expect(await firstValueFrom(replica.read(({ value }) => value))).toBe(300)
    }
    await close()
  })
})
