/** The checks of a group that was running before they began. */
import { expect, it } from 'vitest'
import type { Raft, RaftEffect, RaftEvent } from '../../../src/raft/consensus/raft/raft-state.ts'
import { LateInvariants } from '../../../src/testing/raft-safety/late-invariants.ts'

type Step = readonly [raft: object, event?: object | undefined, effect?: object]

function violationsOf(...steps: readonly Step[]): readonly string[] {
  const violations: string[] = []
  const invariants = new LateInvariants((violation) => violations.push(violation))
  for (const [raft, event = {}, effect] of steps) invariants.stepped(raft as Raft, event as RaftEvent, (effect ? [effect] : []) as RaftEffect[])
  return violations
}
/** A node commits its whole log, which has entries of these terms. */
const commits = (pid: number, ...terms: (number | undefined)[]): Step => [
  { pid, log: { termAt: (index: number) => (index === 0 ? pid : terms[index - 1]) } },
  undefined,
  { type: 'commit', index: terms.length },
]

it('allows one leader in a term', () => {
  const is = (pid: number, role: string, term: number): Step => [{ pid, role, term }]
  expect(violationsOf(is(1, 'leader', 1), is(1, 'leader', 1), is(3, 'candidate', 2), is(2, 'leader', 2), is(3, 'leader', 1))).toEqual([
    'nodes 1 and 3 are both leaders in term 1',
  ])
})

it('compares a commit with the last one, as far as the log still has that entry', () => {
  const message = 'node 2 commits entry 2 of term 2, but others committed an entry of term 1 at that index'
  expect(violationsOf(commits(1, 1, 1), commits(2, 1, 2, 2))).toEqual([message])
  expect(violationsOf(commits(1, 1, 1), commits(3, 1), commits(2, 1, 2, 2))).toEqual([message])
  expect(violationsOf(commits(1), commits(2), commits(1, 1, 1), commits(2, undefined, undefined, 2), commits(3, 1, 1, 2))).toEqual([])
})

it('lets a read see what was committed when it was asked', () => {
  const readAt = (index: number) =>
    violationsOf(commits(1, 1, 1), [{ pid: 2 }, { type: 'read', ticket: 7 }], commits(1, 1, 1, 1), [{ pid: 2 }, undefined, { type: 'readable', ticket: 7, index }])
  expect([2, 1].map(readAt)).toEqual([[], ['node 2 reads at index 1, although entry 2 was already committed']])
})
