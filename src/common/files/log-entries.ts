/**
 * Holds a durable log's entries in memory, and applies the lines of its file (append, truncate,
 * drop) to them.
 */

/** The prefix of a line that appends an entry. The entry's JSON follows. */
export const APPEND = '+'
/** The prefix of a line that removes all entries after an index. */
export const TRUNCATE_AFTER = '>'
/** The prefix of a line that removes all entries before an index. */
export const DROP_BEFORE = '<'

/**
 * The entries of a log. They are kept as text, so that a reader who mutates a value cannot change
 * what is written to disk.
 */
export class LogEntries {
  firstIndex = 1
  /** The length of the lines of all entries, with their newlines. */
  textLength = 0
  #lines: string[] = []
  /**
   * The number of dropped entries that are still at the start of `#lines`. They are removed in
   * bulk.
   */
  #dropped = 0

  get lastIndex(): number {
    return this.firstIndex + this.#lines.length - this.#dropped - 1
  }

  /** Returns the JSON of the entries from `from` to before `to`, as far as they exist. */
  jsonOf(from: number, to: number): readonly string[] {
    return this.#slice(from, to).map((line) => line.slice(APPEND.length))
  }

  /** Returns the shortest list of lines that recreates the current entries. */
  toLines(): readonly string[] {
    return [`${DROP_BEFORE}${this.firstIndex}`].concat(this.#slice(this.firstIndex, Infinity))
  }

  apply(line: string): void {
    if (line.startsWith(APPEND)) {
      this.#lines.push(line)
      this.textLength += line.length + 1
    } else if (line.startsWith(TRUNCATE_AFTER)) this.#truncateAfter(Number(line.slice(1)))
    else this.#dropBefore(Number(line.slice(1)))
  }

  #truncateAfter(index: number): void {
    this.#lines.length -= this.#forget(index + 1, Infinity)
  }

  #dropBefore(index: number): void {
    this.#dropped += this.#forget(this.firstIndex, index)
    this.firstIndex = Math.max(this.firstIndex, index)
    if (2 * this.#dropped < this.#lines.length) return
    this.#lines = this.#lines.slice(this.#dropped)
    this.#dropped = 0
  }

  /**
   * Subtracts a range of entries from `textLength`.
   * @returns the number of entries in the range
   */
  #forget(from: number, to: number): number {
    const lines = this.#slice(from, to)
    for (const line of lines) this.textLength -= line.length + 1
    return lines.length
  }

  #slice(from: number, to: number): string[] {
    const placeOf = (index: number): number => Math.max(0, index - this.firstIndex) + this.#dropped
    return this.#lines.slice(placeOf(from), placeOf(to))
  }
}
