import { expect, it } from 'vitest'
import { ChurnSet } from '../../../src/common/base/churn-map.ts'

const range = (length: number) => Array.from({ length }, (_, at) => at)

it('keeps its entries in order through any number of deletions', () => {
  const set = new ChurnSet<number>()
  for (const at of range(5_000)) {
    set.add(at)
    if (at % 1_000 !== 3) set.delete(at - 3)
  }
  expect([...set]).toEqual([0, 1_000, 2_000, 3_000, 4_000, 4_997, 4_998, 4_999])
})

it('skips what is deleted during an iteration, and visits what is added', () => {
  const set = new ChurnSet<number>()
  for (const at of range(2_000)) set.add(at)
  const visited = []
  for (const value of set) {
    visited.push(value)
    if (value === 0) for (const at of range(2_000)) set.delete(at)
    if (value === 0) set.add(-1)
  }
  expect(visited).toEqual([0, -1])
})
