/** A client with many waiting writes, while its group cannot serve them. */
// @module-tag simulation
import { interval, mergeMap, take } from 'rxjs'
import { TestScheduler } from 'rxjs/testing'
import { expect, it, onTestFinished, vi } from 'vitest'
import { MemberList } from '../../../../../src/raft/store/client/remote/member-list.ts'
import { RetryBudget } from '../../../../../src/raft/store/client/remote/retry-budget.ts'
import { messagePack } from '../../../../../src/common/codec/message-pack.ts'
import { COMMAND_OFFSET } from '../../../../../src/raft/consensus/log/command.ts'
import { ENTRY_KIND, encodeEntries } from '../../../../../src/raft/consensus/log/entries.ts'
import { type SimulatedGroup, withGroup } from '../../simulated-group.ts'

const CLIENT = 5
const CRASHED = [1, 2]
const WRITES = 900

/** Each write comes from a task of its own, as those of HTTP requests do. */
function writeDuringOutage(group: SimulatedGroup, count = WRITES, ms = 12_000) {
  group.call(CLIENT, (store) => store.put('first', 0))
  for (const pid of CRASHED) group.world.crash(pid)
  const written = group.record(CLIENT, (store) =>
    interval(1).pipe(
      take(count),
      mergeMap((index) => store.put(`key/${index}`, index)),
    ),
  )
  group.world.run(ms)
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

it('a served write ends the outage, so that the next one begins without a budget', () => {
  const attempts = vi.spyOn(MemberList.prototype, 'choose')
  onTestFinished(() => attempts.mockRestore())
  withGroup({}, (group) => {
    const written = writeDuringOutage(group, 1)
    for (const pid of CRASHED) {
      group.world.restart(pid)
      group.open(pid)
    }
    group.first(written)
    writeDuringOutage(group, 200, 3_500)
    attempts.mockClear()
    group.world.run(1_000)
    expect(attempts.mock.calls.length).toBeGreaterThan(2 * 5 * 32 * 3)
  })
})

const GRANT = { type: 'grant', ttlMs: 5_000 }
const RENEWAL = { type: 'renew', lease: 2 ** 52, pid: 2 ** 31, leaving: 2 ** 31, isSingleton: true }

it.each([
  ['grants in a short outage', [GRANT], 4_999, 100],
  ['grants in a long outage', [GRANT], 5_000, 32],
  ['blocks with a renewal in a long outage', [GRANT, RENEWAL], 5_000, 100],
])('the retries of %s', (_, commands, outageMs, atOnce) => {
  const scheduler = new TestScheduler(() => {})
  const budget = new RetryBudget(scheduler, 200)
  const entries = commands.map((command) => {
    const { memory, start, end } = messagePack().encode(command, COMMAND_OFFSET)
    return { kind: ENTRY_KIND.command, payload: memory.subarray(start, end) }
  })
  const permit = budget.permitFor(encodeEntries(entries), -outageMs)
  let begun = 0
  for (let count = 0; count < 100; count++) permit.subscribe(() => begun++)
  expect(begun).toBe(atOnce)
  budget.onServed()
  expect(begun).toBe(100)
  expect(scheduler.actions).toEqual([])
})

it('a local read does not wait behind the writes', () => {
  withGroup({}, (group) => {
    writeDuringOutage(group)
    const read = group.record(CLIENT, (store) => store.get('first', { read: 'local' }))
    expect(group.first(read, 'the read', 500)).toMatchObject({ value: 0 })
  })
})
