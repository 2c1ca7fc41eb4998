/**
 * A copy-on-write list of entries, sorted by key. It is split into chunks, so an insertion moves
 * only a few hundred entries. A snapshot shares the chunks, and a shared chunk is copied when it
 * changes.
 */

const CHUNK_MAX = 512
/**
 * Size limit of a snapshot part that has several entries. Encoding a part takes a few milliseconds.
 */
const PART_BYTES = 256 * 1024

interface Chunk<Entry> {
  /** Sorted by key, and never empty. */
  readonly entries: Entry[]
  bytes: number
  /**
   * The list's count of `pin` calls when this chunk was created. If that count has grown since, the
   * chunk is shared and must be copied before a write.
   */
  readonly pins: number
}

/** A read-only view of entries in key order. */
export interface SortedEntries<Entry> {
  /** Iterates over the entries from the key `first` on. */
  from(first: string): Generator<Entry, void>
  /** Returns all entries, in parts of a few hundred kilobytes. */
  parts(): readonly (readonly Entry[])[]
  /** Returns a view of the current entries that later changes do not affect. No entry is copied. */
  pin(): SortedEntries<Entry>
}

/** A list of entries with unique keys, sorted by UTF-16 code units, as `<` compares them. */
export class EntryList<Entry extends { readonly key: string; readonly bytes: number }> {
  #chunks: Chunk<Entry>[] = []
  #pins = 0

  get(key: string): Entry | undefined {
    const entries = this.#chunks[this.#indexOf(key)]?.entries ?? []
    const entry = entries[positionIn(entries, key)]
    return entry?.key === key ? entry : undefined
  }

  /** Adds or replaces an entry. Returns the replaced entry, if any. */
  set(entry: Entry): Entry | undefined {
    const at = Math.max(0, this.#indexOf(entry.key))
    if (at === this.#chunks.length) {
      this.#chunks.push({ entries: [entry], bytes: entry.bytes, pins: this.#pins })
      return undefined
    }
    const chunk = this.#writable(at)
    const { entries } = chunk
    const position = positionIn(entries, entry.key)
    const before = entries[position]?.key === entry.key ? entries[position] : undefined
    entries.splice(position, before === undefined ? 0 : 1, entry)
    chunk.bytes += entry.bytes - (before?.bytes ?? 0)
    if (entries.length > CHUNK_MAX) this.#split(at)
    return before
  }

  /** Removes the entry with this key, which must exist. */
  remove(key: string): void {
    const at = this.#indexOf(key)
    const chunk = this.#writable(at)
    const [removed] = chunk.entries.splice(positionIn(chunk.entries, key), 1)
    chunk.bytes -= removed?.bytes ?? 0
    if (chunk.entries.length === 0) this.#chunks.splice(at, 1)
  }

  *from(first: string): Generator<Entry, void> {
    let at = Math.max(0, this.#indexOf(first))
    let position = positionIn(this.#chunks[at]?.entries ?? [], first)
    for (let chunk = this.#chunks[at]; chunk !== undefined; chunk = this.#chunks[++at]) {
      for (; position < chunk.entries.length; position++) yield chunk.entries[position] as Entry
      position = 0
    }
  }

  pin(): EntryList<Entry> {
    const pinned = new EntryList<Entry>()
    pinned.#chunks = [...this.#chunks]
    pinned.#pins = ++this.#pins
    return pinned
  }

  parts(): readonly (readonly Entry[])[] {
    return this.#chunks.flatMap(({ entries, bytes }) =>
      bytes <= PART_BYTES ? [entries] : inParts(entries),
    )
  }

  /** Returns the index of the last chunk whose first key is at most `key`, or -1. */
  #indexOf(key: string): number {
    let [low, high] = [0, this.#chunks.length]
    while (low < high) {
      const middle = (low + high) >> 1
      if (((this.#chunks[middle] as Chunk<Entry>).entries[0] as Entry).key <= key) low = middle + 1
      else high = middle
    }
    return low - 1
  }

  #writable(at: number): Chunk<Entry> {
    const chunk = this.#chunks[at] as Chunk<Entry>
    if (chunk.pins === this.#pins) return chunk
    const copy = { entries: [...chunk.entries], bytes: chunk.bytes, pins: this.#pins }
    this.#chunks[at] = copy
    return copy
  }

  #split(at: number): void {
    const chunk = this.#chunks[at] as Chunk<Entry>
    const entries = chunk.entries.splice(CHUNK_MAX / 2)
    const bytes = entries.reduce((sum, entry) => sum + entry.bytes, 0)
    chunk.bytes -= bytes
    this.#chunks.splice(at + 1, 0, { entries, bytes, pins: this.#pins })
  }
}

/** Returns the position of the first entry whose key is at least `key`. */
function positionIn(entries: readonly { readonly key: string }[], key: string): number {
  let [low, high] = [0, entries.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if ((entries[middle] as { readonly key: string }).key < key) low = middle + 1
    else high = middle
  }
  return low
}

/** Splits entries into the parts of a snapshot. */
export function inParts<Entry extends { readonly bytes: number }>(
  entries: readonly Entry[],
): readonly (readonly Entry[])[] {
  const parts: Entry[][] = []
  let bytes = Infinity
  for (const entry of entries) {
    if (bytes + entry.bytes > PART_BYTES || parts.at(-1)?.length === CHUNK_MAX) {
      parts.push([])
      bytes = 0
    }
    parts.at(-1)?.push(entry)
    bytes += entry.bytes
  }
  return parts
}
