/** A client that holds many leases. */
import { interval, mergeMap, range, take, takeUntil, timer } from 'rxjs'
import { afterEach, expect, it, vi } from 'vitest'
import { servicesOf } from '../../../src/common/ports/node-services.ts'
import { GroupRequests } from '../../../src/raft/store/client/remote/group-requests.ts'
import { CLIENT, leasesOf } from './many-leases.ts'
import { withGroup } from './simulated-group.ts'

afterEach(() => void vi.restoreAllMocks())

it('keeps a lease of 60 ms beside long ones', { tags: 'slow' }, () => {
  withGroup({}, (group) => {
    const leases = leasesOf(group, 100, 1, (at) => (at % 10 === 9 ? 60 : 1_000))
    group.world.run(3_000)
    expect([leases.values.length, leases.error]).toEqual([100, undefined])
  })
})

it("says how many of a client's requests are waiting", () => {
  withGroup({}, (group) => {
    const { world } = group
    const { warn } = Object.assign(servicesOf(world.node(CLIENT))!, { warn: vi.fn() })
    group.open(CLIENT)
    group.call(CLIENT, (store) => store.put('a', 1))
    world.inject('pause 1; pause 2; pause 3')
    group.record(CLIENT, (store) => interval(10).pipe(take(7), mergeMap((at) => store.put(`${at}`, at))))
    world.run(6_000)
    expect(warn.mock.calls.join()).toContain('still waiting, in 7 requests: member 1')
  })
})

it('renews no lease after its release, at whichever moment that comes', { tags: 'slow' }, () => {
  withGroup({}, (group) => {
    group.world.inject('delay 10ms')
    const holdFor = (ms: number) => group.stores.get(CLIENT)!.lease(900).pipe(takeUntil(timer(ms)))
    const leases = group.record(CLIENT, () => range(0, 200).pipe(mergeMap((at) => holdFor(4 * at))))
    group.world.run(1_500)
    const ask = vi.spyOn(GroupRequests.prototype, 'ask')
    group.world.run(2_000)
    expect([leases.hasEnded, leases.error, ask.mock.calls]).toEqual([true, undefined, []])
  })
})
