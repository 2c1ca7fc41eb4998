/** Sets of sequence numbers, against a plain set. */
import { expect, it } from 'vitest'
import fc from 'fast-check'
import { SequenceSet } from '../../../src/node/protocol/session/sequence-set.ts'

const operation = fc.record({
  type: fc.constantFrom('add', 'add', 'add', 'pass'),
  first: fc.integer({ min: 1, max: 60 }),
  length: fc.integer({ min: 1, max: 6 }),
  gap: fc.integer({ min: 1, max: 9 }),
})

it('has, counts and passes the numbers that were added', () => {
  fc.assert(
    fc.property(fc.array(operation, { maxLength: 20 }), (operations) => {
      const set = new SequenceSet()
      const model = new Set<number>()
      let passed = 0
      for (const { type, first, length, gap } of operations) {
        if (type === 'pass') {
          passed = Math.max(passed, first)
          while (model.has(passed + 1)) passed++
          expect(set.pass(Math.max(first, passed))).toBe(passed)
          for (const sequence of model) if (sequence <= passed) model.delete(sequence)
        } else if (first > passed + 1) {
          const second = first + length + gap
          const ranges = [
            { first, last: first + length - 1 },
            { first: second, last: second },
          ]
          set.add(ranges)
          for (const range of ranges)
            for (let sequence = range.first; sequence <= range.last; sequence++) model.add(sequence)
        }
        check(set, model, passed)
      }
    }),
  )
})

function check(set: SequenceSet, model: ReadonlySet<number>, passed: number): void {
  const sequences = Array.from({ length: 80 }, (_, index) => index)
  const sorted = [...model].sort((a, b) => a - b)
  const listed = set.lastRanges(100).flatMap(({ first, last }) => sequences.slice(first, last + 1))
  expect(listed).toEqual(sorted)
  expect(set.size).toBe(model.size)
  const counts = sequences.map((sequence) => sorted.filter((one) => one <= sequence).length)
  expect(sequences.map((sequence) => set.countUpTo(sequence))).toEqual(counts)
  expect(sequences.filter((sequence) => set.has(sequence))).toEqual(sorted)
  const others = sequences.filter((sequence) => sequence > passed && !model.has(sequence))
  expect(others.map((_, index) => set.nextOther(passed, index))).toEqual(others)
}

it('takes constant memory for any number of consecutive ones', () => {
  const set = new SequenceSet()
  for (let sequence = 2; sequence < 100_000; sequence++)
    set.add([{ first: sequence, last: sequence }])
  expect(set.lastRanges(9)).toEqual([{ first: 2, last: 99_999 }])
})

it('takes no longer for a peer that repeats the first of very many ranges', () => {
  const set = new SequenceSet()
  const ranges = Array.from({ length: 100_000 }, (_, at) => ({ first: at * 2, last: at * 2 }))
  set.add(ranges)
  let comparisons = 0
  const counted = (sequence: number) => ({
    valueOf() {
      comparisons++
      return sequence
    },
  })
  const counts = ranges.slice(0, 1_024).map(({ first }) => set.countUpTo(counted(first) as never))
  // A binary search takes 17 steps.
  expect(comparisons / counts.length).toBeLessThan(20)
  expect(counts).toEqual(counts.map((_, at) => at + 1))
})
