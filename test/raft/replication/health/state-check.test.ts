/** The comparisons of three replicas, whose notes the test delivers. Replica 1 leads. */
import { expect, it } from 'vitest'
import { StateCheck } from '../../../../src/raft/replication/health/state-check.ts'

const PIDS = [1, 2, 3]

function group(states = ['a', 'a', 'a']) {
  const notes: { from: number; to: number; note: never }[] = []
  const seen: string[] = []
  const clock = { nowMs: 0 }
  const membership = { voters: PIDS, outgoing: [], learners: [], identities: new Map() }
  const checks = PIDS.map((pid) => {
    let id = 0
    const replica = {
      raft: { pid, leader: 1, followers: new Map(pid === 1 ? [[2], [3]] as never : []), log: { membership, last: { index: 7 } } },
      link: { newId: () => ++id, greet() {}, note: (to: number, note: never) => to !== pid && notes.push({ from: pid, to, note }) },
      updater: { appliedIndex: 7, isLoading: false },
      scheduler: { now: () => clock.nowMs },
    }
    return new StateCheck(replica as never, {
      digest: () => states[pid - 1],
      onMatch() {},
      onMismatch: (other) => seen.push(`${pid} differs from ${other}`),
      onOutvoted: (majority) => seen.push(`${pid} is outvoted by ${majority.toSorted()}`),
    })
  })
  const begin = () => {
    clock.nowMs += 2_000
    checks[0]!.tick()
  }
  /** Returns how many notes it took until none was left. */
  const deliver = (take = () => notes.shift()) => {
    let count = 0
    for (let next; count < 10_000 && (next = take()); count++) checks[next.to - 1]!.onNote(next.from, next.note)
    return count
  }
  return { notes, seen, begin, deliver }
}

it('sends two checks and six digests a round, however many rounds a slow link holds back', () => {
  const { begin, deliver } = group()
  for (let round = 0; round < 30; round++) begin()
  expect(deliver()).toBe(30 * 8)
})

it('finds the replica that differs, also if digests overtake the check', () => {
  const { notes, seen, begin, deliver } = group(['a', 'a', 'b'])
  begin()
  expect(deliver()).toBe(8)
  expect([...new Set(seen)].toSorted()).toEqual([
    '1 differs from 3',
    '2 differs from 3',
    '3 differs from 1',
    '3 differs from 2',
    '3 is outvoted by 1,2',
  ])
  seen.length = 0
  begin()
  expect(deliver(() => notes.pop())).toBe(8)
  expect([...new Set(seen)]).toEqual(['3 is outvoted by 1,2'])
})
