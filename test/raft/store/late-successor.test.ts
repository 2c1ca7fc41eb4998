/** A handover to a member that stalls. The election timeout is 1 s. */
import { NEVER } from 'rxjs'
import { expect, it } from 'vitest'
import { openStore } from '../../../src/raft.ts'
import { raftSafety, simStorage, simulate } from '../../../src/testing.ts'

const members = [1, 2, 3]

/** Returns who leads in the end, and how long each write during the handover has taken. */
function handOver({ lateMs = 0, slow = [] as number[], isBehind = false, writesAtMs = [50] }) {
  const stores = new Map<number, ReturnType<typeof openStore>>()
  const result = { leader: 0, writesMs: [] as number[] }
  simulate(
    {
      seed: 1,
      peers: 3,
      strict: false,
      protocol(node, local) {
        stores.set(node.pid, openStore(node, { group: 'g', members, storage: simStorage(local) }))
        return NEVER
      },
    },
    (world) => {
      raftSafety(world)
      world.run(2_000)
      const store = stores.get(1)!
      const put = (key: string, next = () => {}) =>
        world.as(1, () => store.put(key, 1).subscribe(next))
      expect(store.replica.status.value.role).toBe('leader')
      for (const pid of slow) world.inject(`disk ${pid} slow 400ms`)
      put('first')
      world.run(2_000)
      world.pause(2)
      if (isBehind) put('missed')
      world.run(5)
      const startMs = world.nowMs
      world.as(1, () =>
        store.replica.transfer(2).subscribe({ next: (pid) => (result.leader = pid), error() {} }),
      )
      for (const atMs of writesAtMs) {
        world.run(startMs + atMs - world.nowMs)
        put(`${atMs}`, () => result.writesMs.push(world.nowMs - startMs - atMs))
      }
      world.run(startMs + lateMs - world.nowMs)
      world.resume(2)
      world.run(4_000)
    },
  )
  return result
}

it.each([
  { lateMs: 1_200 },
  { lateMs: 1_200, slow: [1], writesAtMs: [50, 1_150] },
  { lateMs: 2_400, slow: [1], isBehind: true },
  { lateMs: 1_900, slow: [2], isBehind: true },
])('a late target takes over: %j', (options) => {
  expect(handOver(options).leader).toBe(2)
})

it.each([{}, { slow: [2] }])(
  'a write waits under two timeouts for a silent target: %j',
  (options) => {
    expect(handOver({ lateMs: 5_000, ...options }).writesMs[0]).toBeLessThan(1_900)
  },
)

it('a write after the handover waits for nothing, and takes the held ones along', () => {
  const { writesMs } = handOver({ lateMs: 5_000, writesAtMs: [50, 1_250] })
  expect(writesMs).toEqual([expect.closeTo(1_200, -2), expect.closeTo(0, -2)])
})
