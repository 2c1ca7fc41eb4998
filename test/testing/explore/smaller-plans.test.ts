/** The smaller variants of a plan that shrinking tries. */
import { describe, expect, it } from 'vitest'
import { truncateAtViolation } from '../../../src/testing/explore/smaller-plans.ts'
import { parsePlan, renderPlan } from '../../../src/testing/explore/plan.ts'
import type { Violation } from '../../../src/testing/simulation/world.ts'
import { finishNow } from '../../../src/testing/explore/runs.ts'
import { ddmin } from '../../../src/testing/explore/ddmin.ts'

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
