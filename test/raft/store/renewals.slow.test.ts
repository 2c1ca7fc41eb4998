/** A client that holds many leases, at full size and under faults. */
// @module-tag simulation
import { NEVER, defer, interval, mergeMap, repeat, take } from 'rxjs'
import { afterEach, expect, it, vi } from 'vitest'
import { metricsText } from '../../../src/index.ts'
import { GroupRequests } from '../../../src/raft/store/client/remote/group-requests.ts'
import '../../support/refuse-warnings.ts'
import { CLIENT, leasesOf } from './many-leases.ts'
import { type SimulatedGroup, withGroup } from './simulated-group.ts'

afterEach(() => void vi.restoreAllMocks())

function repeatsOf({ world }: SimulatedGroup) {
  const text = world.as(CLIENT, (node) => metricsText(node))
  return Number(/store_retries_total\S* (\d+)/.exec(text)?.[1] ?? 0)
}

it.each([
  ['one ttlMs', () => 3_000],
  ['a ttlMs for each', (at: number) => 3_000 + at / 2],
])('renews 500 leases with %s in a few requests per second', (_, ttlMsOf) => {
  withGroup({}, (group) => {
    const leases = leasesOf(group, 500, 1, ttlMsOf)
    group.until('all leases', () => leases.values.length === 500)
    const ask = vi.spyOn(GroupRequests.prototype, 'ask')
    group.world.run(4_000)
    expect(leases.error).toBeUndefined()
    expect(ask.mock.calls.length).toBeGreaterThan(3)
    expect(ask.mock.calls.length).toBeLessThan(4 * 40)
  })
})

it('repeats no renewal while its member works off the earlier ones', () => {
  withGroup({}, (group) => {
    const leases = leasesOf(group, 2_000, 4, () => 30_000)
    group.until('all leases', () => leases.values.length === 2_000)
    // The renewals of half a second take about five seconds to cross the client's link.
    group.world.inject(`bandwidth 20000 ${CLIENT}>*`)
    const before = repeatsOf(group)
    group.world.run(19_000)
    expect([repeatsOf(group) - before, leases.error]).toEqual([0, undefined])
  })
})

it.each([
  ['frozen', (pid: number) => `pause ${pid}`],
  ['crashed', (pid: number) => `crash ${pid}`],
  ['answering reads, but its disk has stalled', (pid: number) => `disk ${pid} stall`],
  ['cut off from the client', (pid: number) => `cut ${pid}-${CLIENT}`],
  ['cut off from its group', (pid: number, others: number[]) => others.map((other) => `cut ${pid}-${other}`).join('; ')],
])('loses no lock of a busy client when the leader is %s', (fault, faultOf) => {
  // A stalled leader steps down only after `diskStallMs`.
  const ttlMs = fault.includes('disk') ? 10_000 : undefined
  withGroup({}, (group) => {
    const { leader, world, members } = group
    const locks = group.record(CLIENT, (store) =>
      interval(40).pipe(take(45), mergeMap((at) => store.withLock(`${at}`, () => NEVER, { ttlMs }))),
    )
    group.record(CLIENT, (store) => store.watch(''))
    group.record(CLIENT, (store) => defer(() => store.put('a', 1)).pipe(repeat({ delay: 50 })))
    world.run(3_000)
    world.inject(faultOf(leader, members.filter((pid) => pid !== leader)))
    world.run(ttlMs ?? 6_000)
    expect(locks.error).toBeUndefined()
  })
})

it('keeps all leases while one member after another restarts', () => {
  withGroup({}, (group) => {
    const leases = leasesOf(group, 100, 1, () => 5_000)
    for (const pid of [...group.members, ...group.members]) {
      group.world.run(2_500)
      group.world.inject(`crash ${pid}; restart ${pid}`)
      group.open(pid)
    }
    group.world.run(5_000)
    expect([leases.values.length, leases.error]).toEqual([100, undefined])
  })
})
