/** How long a group is without a leader after the process of its leader has died. */
import { expect, it } from 'vitest'
import { nextTimerMs, stepRaft } from '../../../../src/raft/consensus/raft/raft.ts'
import { RaftLog } from '../../../../src/raft/consensus/raft/raft-log.ts'
import { createRaft } from '../../../../src/raft/consensus/raft/raft-state.ts'
import { type Conditions, TestGroup } from './test-group.ts'

const CORE = { stepRaft, nextTimerMs, createRaft, RaftLog }

function outageMs(size: number, seed: number, conditions: Partial<Conditions>): number {
  const group = new TestGroup(CORE, size, seed)
  Object.assign(group.conditions, conditions)
  do group.run(3_000)
  while (group.leader === undefined)
  const { pid } = group.leader
  // The last entry may reach only some of the followers.
  if (seed % 2 === 0) group.cuts.add(`${pid}>${(pid % size) + 1}`)
  group.propose(pid)
  group.run(20)
  group.crash(pid)
  let ms = 0
  for (; group.leader === undefined; ms += 5) group.run(5)
  return ms
}

const SEEDS = Array.from({ length: 100 }, (_, index) => index + 1)

it.each([
  [3, 'a local network', { delayMs: [1, 10], diskMs: [2, 20] }],
  [3, 'slow disks', { delayMs: [1, 5], diskMs: [30, 80] }],
  [5, 'slow disks', { delayMs: [1, 5], diskMs: [30, 80] }],
] as const)('%i replicas with %s do not wait for an election timeout', (size, _, conditions) => {
  expect(Math.max(...SEEDS.map((seed) => outageMs(size, seed, conditions)))).toBeLessThan(1_000)
})

it('a leader that is alive keeps its term, and gets its whole timeout back', () => {
  for (const seed of SEEDS.slice(0, 20)) {
    const group = new TestGroup(CORE, 3, seed)
    group.run(3_000)
    const { pid, term } = group.leader!
    // One at a time, the followers lose their connections to it.
    for (const other of [1, 2, 3]) {
      group.step(other, { type: 'peer-lost', pid })
      group.run(300)
    }
    group.pause(pid)
    group.run(800)
    group.resume(pid)
    group.run(3_000)
    expect(group.leader).toMatchObject({ pid, term })
  }
})

it('a replica without a majority stops hurrying', () => {
  const group = new TestGroup(CORE, 3, 1)
  group.run(3_000)
  const { pid } = group.leader!
  for (const dead of [pid, (pid % 3) + 1]) group.crash(dead)
  group.run(1_300)
  const [survivor] = group.running
  expect(survivor!.electionAtMs - group.clock.nowMs).toBeGreaterThan(700)
})

it('a candidate waits for disks that are slower than its retries', () => {
  const outages = SEEDS.slice(0, 21).map((seed) => outageMs(3, seed, { diskMs: [300, 310] }))
  expect(outages.toSorted((a, b) => a - b)[10]).toBeLessThan(800)
})

it('the only replica that can win asks again once the other has noticed the loss', () => {
  const group = new TestGroup(CORE, 3, 1)
  group.run(3_000)
  const { pid } = group.leader!
  const [ahead, behind] = [1, 2, 3].filter((other) => other !== pid)
  group.cuts.add(`${pid}>${behind}`)
  group.propose(pid)
  group.run(20)
  group.pause(pid)
  for (const follower of [ahead!, behind!]) {
    group.step(follower, { type: 'peer-lost', pid })
    group.run(300)
  }
  expect(group.leader?.pid).toBe(ahead)
})
