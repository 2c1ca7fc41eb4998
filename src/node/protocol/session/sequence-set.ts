/** A set of sequence numbers, as ranges: its memory does not grow with the length of a range. */
import type { SequenceRange } from '../wire/frames.ts'

/** Passed ranges are removed together, so that passing one takes constant time on average. */
const PASSED_MIN = 32

interface CountedRange {
  readonly first: number
  last: number
  /** The numbers in all ranges in front of it, and a constant of the set. */
  readonly before: number
}

/**
 * Sequence numbers in ascending ranges that neither overlap nor touch. Searches take logarithmic
 * time: a peer decides how many ranges there are.
 */
export class SequenceSet {
  #ranges: CountedRange[] = []
  /** The index of the first range; those in front of it are passed. */
  #head = 0

  /** How many numbers are in the set. */
  get size(): number {
    return this.#countBefore(this.#ranges.length)
  }

  /** Returns all ranges, or the last `countMax` of them. */
  lastRanges(countMax = Infinity): readonly SequenceRange[] {
    const ranges = this.#ranges.slice(Math.max(this.#head, this.#ranges.length - countMax))
    return ranges.map(({ first, last }) => ({ first, last }))
  }

  has(sequence: number): boolean {
    return this.countUpTo(sequence) > this.countUpTo(sequence - 1)
  }

  /**
   * Adds ascending ranges, of which some numbers may be in the set: together in the time that the
   * ranges behind the first of them take.
   */
  add(added: readonly SequenceRange[]): void {
    const [start] = added
    if (start === undefined) return
    const behind = this.#ranges.splice(this.#indexOf(({ last }) => last >= start.first - 1))
    let next = 0
    for (const range of added) {
      for (; next < behind.length; next++) {
        const present = behind[next] as CountedRange
        if (present.first > range.first) break
        this.#append(present)
      }
      this.#append(range)
    }
    for (; next < behind.length; next++) this.#append(behind[next] as CountedRange)
  }

  /** Returns how many numbers of the set are at most `sequence`. */
  countUpTo(sequence: number): number {
    const index = this.#indexOf(({ first }) => first > sequence) - 1
    if (index < this.#head) return 0
    const { first, last } = this.#ranges[index] as CountedRange
    return this.#countBefore(index) + Math.min(sequence, last) - first + 1
  }

  /**
   * Returns the number behind `start` that is not in the set, and has `others` such numbers between
   * them. The set must have none up to `start`.
   */
  nextOther(start: number, others: number): number {
    const end = start + others + 1
    const base = this.#ranges[this.#head]?.before ?? 0
    return (
      end + this.#countBefore(this.#indexOf(({ first, before }) => first - before + base > end))
    )
  }

  /**
   * Removes the numbers up to `sequence`, and those that follow it without a gap.
   *
   * @returns the last of them, or `sequence`
   */
  pass(sequence: number): number {
    let passed = sequence
    for (; this.#head < this.#ranges.length; this.#head++) {
      const { first, last } = this.#ranges[this.#head] as CountedRange
      if (first > passed + 1) break
      passed = Math.max(passed, last)
    }
    if (this.#head >= PASSED_MIN && this.#head * 2 >= this.#ranges.length) {
      this.#ranges.splice(0, this.#head)
      this.#head = 0
    }
    return passed
  }

  /** Adds a range that begins behind the first number of the last one. */
  #append({ first, last }: SequenceRange): void {
    const { length } = this.#ranges
    const end = length > this.#head ? this.#ranges[length - 1] : undefined
    if (end !== undefined && first <= end.last + 1) end.last = Math.max(end.last, last)
    else this.#ranges.push({ first, last, before: end === undefined ? 0 : countUpToEnd(end) })
  }

  /** Returns the index of the first range that matches; all behind it must match, too. */
  #indexOf(matches: (range: CountedRange) => boolean): number {
    let low = this.#head
    let high = this.#ranges.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (matches(this.#ranges[middle] as CountedRange)) high = middle
      else low = middle + 1
    }
    return low
  }

  /** Returns how many numbers are in the ranges in front of an index. */
  #countBefore(index: number): number {
    if (index <= this.#head) return 0
    const { before } = this.#ranges[this.#head] as CountedRange
    return countUpToEnd(this.#ranges[index - 1] as CountedRange) - before
  }
}

function countUpToEnd({ first, last, before }: CountedRange): number {
  return before + last - first + 1
}
