/** Bursts on one key through four instances, in three simulated zones with syncs of 5 ms. */
// @module-tag simulation
import { expect, it } from 'vitest'
import { type Store, connectStore, openStore, updateOnce } from '../../../src/raft.ts'
import { simStorage, simulate } from '../../../src/testing.ts'
import { upTo } from '../../services/flow/cluster.ts'

const GROUP = { group: 'store', members: [1, 2, 3] }
const BUYERS = 1_000

it.each([1, 2, 3, 4, 5])('1,000 buyers within a second have a p99 below 300 ms (seed %i)', (seed) =>
  simulate({ peers: 7, seed }, (world) => {
    const stores = new Map<number, Store>()
    for (const pid of world.pids) {
      const isMember = GROUP.members.includes(pid)
      world.as(pid, (node, local) =>
        stores.set(
          pid,
          isMember
            ? openStore(node, { ...GROUP, storage: simStorage(local) })
            : connectStore(node, GROUP),
        ),
      )
      if (isMember) world.inject(`disk ${pid} slow 4..6ms`)
      for (let other = 1; other < pid; other++)
        world.inject(`delay ${pid % 3 === other % 3 ? '0.1..0.3' : '1..2'}ms ${pid}-${other}`)
    }
    world.run(3_000)
    const waitsMs = new Map<unknown, number>()
    for (const buyer of upTo(BUYERS)) {
      const [pid, startMs] = [4 + (buyer % 4), world.nowMs]
      const order = { key: 'sold', requestId: `${buyer}` }
      world.as(pid, () =>
        updateOnce(stores.get(pid)!, order, (count = 0) => Number(count) + 1).subscribe(
          ({ value }) => waitsMs.set(value, world.nowMs - startMs),
        ),
      )
      world.run(1)
    }
    world.run(1_000)
    expect(new Set(waitsMs.keys())).toEqual(new Set(upTo(BUYERS).map((count) => count + 1)))
    expect([...waitsMs.values()].toSorted((a, b) => a - b)[0.99 * BUYERS]).toBeLessThan(300)
  }),
)
