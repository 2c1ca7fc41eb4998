/** Commands for which `apply` throws on only some replicas. */
import { expect, it } from 'vitest'
import { FailureCheck } from '../../../../src/raft/replication/health/failure-check.ts'
import type { NoteOf } from '../../../../src/raft/replication/members/notes.ts'
import { type List, list, simGroup } from '../sim-group.ts'

/** The checks of two replicas, whose notes the test delivers or drops. */
function pair() {
  const notes: { from: number; to: number; note: NoteOf<'threw'> }[] = []
  const seen: string[] = []
  const membership = { voters: [1, 2], outgoing: [], learners: [], identities: new Map() }
  const checks = [1, 2].map((pid) => {
    const replica = {
      raft: { pid, log: { membership } },
      link: { greet() {}, reaches: () => true, note: (to: number, note: NoteOf<'threw'>) => notes.push({ from: pid, to, note }) > 0 },
      updater: { appliedIndex: 10_000, isLoading: false },
    }
    return new FailureCheck(replica as never, (other, index) => seen.push(`${pid} differs from ${other} at ${index}`))
  })
  /** Returns how many notes were sent. */
  const run = (ticks: number, { isLost = false } = {}) => {
    let count = 0
    for (let tick = 0; tick < ticks; tick++) {
      for (const check of checks) check.tick()
      for (let next; (next = notes.shift()); count++) if (!isLost) checks[next.to - 1]!.onNote(next.from, next.note)
    }
    return count
  }
  return { one: checks[0]!, two: checks[1]!, seen, run }
}

it('finds a difference whose first notes were lost, and reports it once', () => {
  const { one, seen, run } = pair()
  one.onThrew(7, 'no')
  run(20, { isLost: true })
  run(4)
  expect(seen).toEqual(['2 differs from 1 at 7', '1 differs from 2 at 7'])
  run(100)
  expect(seen).toHaveLength(2)
})

it('finds a lost difference among more failures than one note holds', () => {
  const { one, two, seen, run } = pair()
  for (let index = 1; index <= 5_000; index++) {
    one.onThrew(index, 'no')
    if (index !== 4_500) two.onThrew(index, 'no')
  }
  run(5, { isLost: true })
  run(12)
  expect(seen).toEqual(['2 differs from 1 at 4500', '1 differs from 2 at 4500'])
})

it('sends nothing without failures, or once a matching hash covers them', () => {
  const { one, two, run } = pair()
  expect(run(20)).toBe(0)
  one.onThrew(7, 'no')
  run(1)
  one.onMatch(2, 7)
  two.onMatch(1, 7)
  expect(run(20)).toBe(0)
})

it('reports nothing if apply throws on all replicas, also after restarts with and without a snapshot', { tags: 'slow' }, () => {
  const apply = (state: List, item: unknown) => {
    if (item === 'bad') throw new Error('refused')
    return state.items.push(item)
  }
  simGroup({ options: () => ({ machine: { ...list, apply } }) }, (group, world) => {
    expect(group.add(1, 'bad')).toMatchObject({ code: 'COMMAND_FAILED' })
    group.add(1, 'a')
    world.run(3_000)
    group.call(3, (replica) => replica.snapshot())
    group.restart(2, 3)
    world.run(15_000)
    expect(group.events.filter(({ type }) => type === 'state-mismatch')).toEqual([])
  })
})
