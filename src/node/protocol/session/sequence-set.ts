/** A set of sequence numbers, stored as ranges so that long runs take constant memory. */
import type { SequenceRange } from '../wire/frames.ts'

/**
 * The fewest removed ranges to compact at once, so that a removal takes amortized constant time.
 */
const PASSED_MIN = 32

interface CountedRange {
  readonly first: number
  last: number
  /**
   * A prefix sum: how many numbers the earlier ranges contain, plus an offset that is the same for
   * all ranges.
   */
  readonly before: number
}

/**
 * Sequence numbers in ascending ranges that neither overlap nor touch. Lookups use binary search,
 * because a peer controls how many ranges there are.
 */
export class SequenceSet {
  #ranges: CountedRange[] = []
  /** The index of the first live range. Earlier ranges are removed, but not yet compacted. */
  #head = 0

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
   * Merges in ascending ranges, which may overlap the set. Only the existing ranges from the first
   * added number on are rewritten.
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
   * Returns the `others + 1`-th number after `start` that is not in the set. All numbers in the set
   * must be greater than `start`.
   */
  nextOther(start: number, others: number): number {
    const end = start + others + 1
    const base = this.#ranges[this.#head]?.before ?? 0
    return (
      end + this.#countBefore(this.#indexOf(({ first, before }) => first - before + base > end))
    )
  }

  /**
   * Removes all numbers up to `sequence`, and any that follow it consecutively.
   *
   * @returns the last number removed, or `sequence` if that is larger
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

  /** Appends a range, or merges it into the last range. It must not start before that range. */
  #append({ first, last }: SequenceRange): void {
    const { length } = this.#ranges
    const end = length > this.#head ? this.#ranges[length - 1] : undefined
    if (end !== undefined && first <= end.last + 1) end.last = Math.max(end.last, last)
    else this.#ranges.push({ first, last, before: end === undefined ? 0 : countUpToEnd(end) })
  }

  /**
   * Finds the index of the first matching range by binary search. All later ranges must match too.
   */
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

  /** Returns how many numbers the ranges before `index` contain. */
  #countBefore(index: number): number {
    if (index <= this.#head) return 0
    const { before } = this.#ranges[this.#head] as CountedRange
    return countUpToEnd(this.#ranges[index - 1] as CountedRange) - before
  }
}

function countUpToEnd({ first, last, before }: CountedRange): number {
  return before + last - first + 1
}
