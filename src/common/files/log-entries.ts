/** The entries of a durable log in memory, and the lines that change them. */

/** Starts a line with the JSON of a new last entry. */
export const APPEND = '+'
/** Starts a line with the index after which all entries are removed. */
export const TRUNCATE_AFTER = '>'
/** Starts a line with the index before which all entries are removed. */
export const DROP_BEFORE = '<'

/** Keeps the line of each entry, so that nothing a reader does to a value can reach the disk. */
export class LogEntries {
  firstIndex = 1
  /** The length of the lines of all entries, with their newlines. */
  textLength = 0
  #lines: string[] = []
  /** The dropped entries at the start of `#lines`, which are removed many at a time. */
  #dropped = 0

  get lastIndex(): number {
    return this.firstIndex + this.#lines.length - this.#dropped - 1
  }

  /** Returns the JSON of the entries from `from` to before `to`, as far as they exist. */
  jsonOf(from: number, to: number): readonly string[] {
    return this.#slice(from, to).map((line) => line.slice(APPEND.length))
  }

  /** Returns the fewest lines that lead to these entries. */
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

  /** @returns the number of entries in the range */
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
