/** A client with many waiting writes, while its group cannot serve them. */
import { interval, mergeMap, take } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { MemberList } from '../../../../src/raft/store/client/member-list.ts'
import { type SimulatedGroup, withGroup } from '../simulated-group.ts'

const CLIENT = 5
const CRASHED = [1, 2]
const WRITES = 900

/** Each write comes from a task of its own, as those of HTTP requests do. */
function writeDuringOutage(group: SimulatedGroup) {
  group.call(CLIENT, (store) => store.put('first', 0))
  for (const pid of CRASHED) group.world.crash(pid)
  const written = group.record(CLIENT, (store) =>
    interval(1).pipe(
      take(WRITES),
      mergeMap((index) => store.put(`key/${index}`, index)),
    ),
  )
  group.world.run(12_000)
  return written
}

it('few writes are repeated while the majority is down, and then each applies once', () => {
  const attempts = vi.spyOn(MemberList.prototype, 'choose')
  onTestFinished(() => attempts.mockRestore())
  withGroup({}, (group) => {
    const written = writeDuringOutage(group)
    attempts.mockClear()
    group.world.run(2_000)
    // Ten pauses, in each of which 32 writes ask three members.
    expect(attempts.mock.calls.length).toBe(10 * 32 * 3)

    for (const pid of CRASHED) {
      group.world.restart(pid)
      group.open(pid)
    }
    group.first(written)
    group.until('the other writes', () => written.hasEnded, 1_500)
    expect(written.error).toBeUndefined()
    const { revision } = group.call(CLIENT, (store) => store.put('last', 0))
    expect(revision).toBe(WRITES + 2)
  })
})

it('a local read does not wait behind the writes', () => {
  withGroup({}, (group) => {
    writeDuringOutage(group)
    const read = group.record(CLIENT, (store) => store.get('first', { read: 'local' }))
    expect(group.first(read, 'the read', 500)).toMatchObject({ value: 0 })
  })
})
