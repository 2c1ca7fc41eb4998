/** The smaller variants of a plan that shrinking tries. */
import { describe, expect, it } from 'vitest'
import {
  FAULT_CATEGORIES,
  fewerPeers,
  hasEnvelopeFaults,
  plainerEnvelopeFaults,
  simplifyFaults,
  truncateAtViolation,
} from '../../../../src/testing/explore/shrink/smaller-plans.ts'
import { type Plan, parsePlan, renderPlan } from '../../../../src/testing/explore/shared/plan.ts'
import type { Violation } from '../../../../src/testing/simulation/world.ts'
import { finishNow } from '../../../../src/testing/explore/shared/runs.ts'
import { ddmin } from '../../../../src/testing/explore/shrink/ddmin.ts'
import { isFair, withoutLateCommands } from '../../../../src/testing/explore/shrink/fair-plans.ts'
import type { PlanOutcome } from '../../../../src/testing/explore/run/run-plan.ts'
import { planOf } from '../events.ts'

describe('a truncated plan', () => {
  const line =
    'seed 1; peers 2; until 900; healed 500; 100 crash 2; 300 restart 2; 700 command 1 send 3'
  const violation = (atMs: number): Violation => ({ check: 'it', detail: '', atMs })
  const text = (atMs: number): string =>
    renderPlan(truncateAtViolation(parsePlan(line), violation(atMs)))

  it('ends with its violation, if it was not healed before', () => {
    expect(text(250.5)).toBe('seed 1; peers 2; until 251; 100 crash 2')
    expect(text(300)).toBe('seed 1; peers 2; until 300; 100 crash 2; 300 restart 2')
  })

  it('keeps the time to recover, if it was healed before', () => {
    const healed = 'seed 1; peers 2; until 900; healed 500; 100 crash 2; 300 restart 2'
    expect(text(500)).toBe(healed)
    expect(text(600)).toBe(healed)
    expect(text(900)).toBe(`${healed}; 700 command 1 send 3`)
  })
})

describe('ddmin', () => {
  it('keeps just the needed items, at any position', () => {
    const list = Array.from({ length: 40 }, (_, index) => index)
    for (const needed of [[], [0], [39], [3, 4], [0, 39], [1, 13, 14, 30]]) {
      const fails = (part: readonly number[]): boolean => needed.every((one) => part.includes(one))
      expect(finishNow(ddmin(list, fails))).toEqual(needed)
    }
  })

  it('keeps no item that can be removed, even if items depend on each other', () => {
    const fails = (part: readonly number[]): boolean =>
      part.length % 2 === 0 && part.includes(5) && part.length > 3
    const left = finishNow(ddmin([1, 2, 3, 4, 5, 6, 7, 8], fails))
    expect(fails(left)).toBe(true)
    for (const one of left) expect(fails(left.filter((other) => other !== one))).toBe(false)
  })
})

/** Returns the lines of plans, from after their end on. */
const partsOf = (plans: Iterable<Plan>) => [...plans].map((plan) => renderPlan(plan).split('; ').slice(3).join('; '))

it.each([
  ['healed 500', 250, 'until 751; healed 251'],
  ['healed 500.5', 500.2, 'until 1000; healed 500.5'],
  ['healed 500', 600, 'until 1000; healed 500'],
  ['', 250, 'until 250'],
])('a plan with "%s" that keeps its recovery after a violation at %d ms has %s', (parts, atMs, expected) => {
  expect(truncateAtViolation(planOf(parts), { check: 'it', detail: '', atMs }, true)).toEqual(planOf(expected))
})

it('a plan without a node has the drift, the isolations and the faults on calls of the others', () => {
  expect(partsOf(fewerPeers(planOf('drift 1.1,1.2,1.3; 1 isolate 1,3; 2 fail next call db from 2; 3 fail next call db')))).toEqual([
    'drift 1.1,1.2; 1 isolate 1; 2 fail next call db from 2; 3 fail next call db',
    'drift 1.1,1.3; 1 isolate 1,2; 3 fail next call db',
    'drift 1.2,1.3; 1 isolate 2; 2 fail next call db from 1; 3 fail next call db',
  ])
})

it('a plan without a node has the crashes of the others', () => {
  expect(partsOf(fewerPeers(planOf('1 crash 2; 2 crash 3 after next put 1>*')))).toEqual(['1 crash 2', '2 crash 2 after next put 1>*', '1 crash 1'])
})

it('a drift is simplified as a whole, and then for each node', () => {
  expect(partsOf(simplifyFaults(planOf('drift 2,1,3')))).toEqual(['', 'drift 1,1,3', 'drift 2,1,1'])
})

it.each(['delay next put', 'delay next call db'])('"%s" is armed at the start, or gets a rounder delay', (fault) => {
  expect(partsOf(plainerEnvelopeFaults(planOf(`5 ${fault} 12.5ms; 6 heal`)))).toEqual([
    `0 ${fault} 12.5ms; 6 heal`,
    ...[1, 5, 10, 12, 13].map((ms) => `5 ${fault} ${ms}ms; 6 heal`),
  ])
})

it('faults are sorted by their action and then their name, and a restart goes with its crash', () => {
  const { faults } = planOf('1 crash 1; 1 power-off 1; 1 restart 1; 1 pause 1; 1 drop next a; 1 drop next b; 1 duplicate next a; 1 fail next call a')
  const groups = FAULT_CATEGORIES.map((sortOf) => faults.map(sortOf).map((sort, _, all) => all.indexOf(sort)))
  expect(groups).toEqual([[0, 0, 0, 3, 4, 4, 6, 7], [0, 0, 0, 3, 4, 5, 6, 7]])
})

it('an isolation is a fault on envelopes', () => {
  expect(['1 isolate 1', '1 drop next a', '1 crash 1'].map((parts) => hasEnvelopeFaults(planOf(parts)))).toEqual([true, true, false])
})

describe('a smaller run', () => {
  const run = (parts: string, lostCommands = 0) => ({ plan: planOf(parts), lostCommands }) as PlanOutcome

  it.each<[PlanOutcome, PlanOutcome, boolean]>([
    [run('', 1), run(''), false],
    [run('', 2), run('', 1), true],
    [run(''), run('healed 1000'), false],
    [run('healed 601'), run('healed 600'), true],
    [run('healed 602'), run('healed 600'), false],
    [run('until 500; healed 100'), run('healed 600'), true],
    [run('healed 100; 700 command 1 a; 200 command 1 a'), run('healed 600'), false],
    [run('healed 100; 1000 command 1 a'), run('healed 600'), false],
    [run('healed 100; 1001 command 1 a'), run('healed 600'), true],
    [run('healed 800'), run('healed 600; 800 command 1 a'), true],
  ])('is fair if it loses no command and has as long to finish (%#)', (smaller, original, expected) => {
    expect(isFair(smaller, original)).toBe(expected)
  })

  it('has no command closer to its end than the original', () => {
    const plan = planOf('until 500; 100 command 1 a; 101 command 1 b')
    expect(withoutLateCommands(plan, planOf('healed 600'))).toEqual(planOf('until 500; 100 command 1 a'))
  })
})
