/**
 * Stores one copy of a node's queued topic messages, for all its peers.
 *
 * The peers may listen to different subjects, so each needs another selection of the messages. An
 * object for each message and peer would take more memory than small messages do. So the messages
 * are stored in pages, and a peer's queue has only a bit set for each page.
 */
import type { BurstMemory } from '../../../common/ports/facilities/burst-memory.ts'
import { type Bytes, copyTo } from '../association/cells.ts'

const PAGE_BYTES = 64 * 1024
/** A message above this size has a buffer of its own, which becomes a page without a copy. */
const SMALL_BYTES_MAX = 16 * 1024
/** The memory of the objects of a page, of a selection, and of one item of an array. */
const OVERHEAD = { page: 600, selection: 200, item: 10 } as const

/** A message on its way into the queues of its listening nodes. */
export interface Queueable {
  readonly topic: string
  readonly cell: Bytes
  /** Set when the first queue takes the message, so that the others share its copy. */
  page?: Page | undefined
  index?: number | undefined
}

/** Messages that are adjacent in one buffer. They never change, so a page can be read at any time. */
export class Page {
  readonly capacity: number
  /** The offset of each message, and then the end of the last. */
  readonly bounds: number[]
  readonly selections = new Set<Selection>()
  /** The bytes that selections have given up since the page was last checked for waste. */
  releasedBytes = 0
  /** The memory that the selections of each kind would take if they shared nothing. */
  readonly selected = { burst: 0, lost: 0 }
  /** The memory of this page that is counted for each kind of selection. */
  readonly charged = { burst: 0, lost: 0 }
  /** The topic of each message. The last item also stands for all later messages. */
  readonly #topics: string[] = []
  readonly #memory: Uint8Array
  /**
   * The last messages, while they have yet to be copied. The encoder writes messages back to back,
   * and one copy of many is much faster than a copy of each.
   */
  #uncopied: { readonly memory: Uint8Array; readonly start: number; end: number } | undefined

  constructor(memory: Uint8Array, start: number = 0) {
    this.#memory = memory
    this.capacity = memory.length
    this.bounds = [start]
  }

  get memory(): Uint8Array {
    this.flush()
    return this.#memory
  }

  get bytes(): number {
    const items = this.bounds.length + this.#topics.length
    return OVERHEAD.page + this.capacity + items * OVERHEAD.item
  }

  get end(): number {
    return this.bounds[this.bounds.length - 1] as number
  }

  /** Appends a message, and copies it unless it is already in place. @returns its index */
  add(topic: string, cell: Bytes): number {
    const index = this.bounds.length - 1
    const last = index === 0 ? '' : this.topicAt(index)
    if (index === 0 || topic !== last) {
      while (this.#topics.length < index) this.#topics.push(last)
      this.#topics.push(topic)
    }
    const { memory, start, end } = cell
    if (this.#uncopied?.memory === memory && this.#uncopied.end === start) this.#uncopied.end = end
    else if (memory !== this.#memory) {
      this.flush()
      this.#uncopied = { memory, start, end }
    }
    this.bounds.push(this.end + end - start)
    return index
  }

  /** Completes the copying, so that the page keeps no other buffer alive. */
  flush(): void {
    const uncopied = this.#uncopied
    if (uncopied !== undefined) copyTo(this.#memory, this.end - sizeOf(uncopied), uncopied)
    this.#uncopied = undefined
  }

  topicAt(index: number): string {
    return this.#topics[Math.min(index, this.#topics.length - 1)] as string
  }

  cellAt(index: number): Bytes {
    const { memory, bounds } = this
    return { memory, start: bounds[index] as number, end: bounds[index + 1] as number }
  }
}

/** The messages that one queue holds in one page, as a bit set of their indices in 32-bit words. */
export class Selection {
  page: Page
  /** `burst` if a message exceeds its topic's reserve, and otherwise `lost` if the peer is lost. */
  kind: 'burst' | 'lost' | undefined
  count = 0
  /** The number and the size of the messages that were added, even if they have been deleted since. */
  added = 0
  bytes = 0
  /** The index of the message that was added last. */
  last = -1
  words: number[] = []
  /** The number of words that are left out at the start of `words`. */
  skipped = 0
  /** All earlier words are 0. */
  #firstWord = 0

  constructor(page: Page) {
    this.page = page
  }

  /** The lowest index. The selection must not be empty. */
  get first(): number {
    let word = this.words[this.#firstWord] as number
    while (word === 0) word = this.words[++this.#firstWord] as number
    return lowestIndex(this.skipped + this.#firstWord, word)
  }

  has(index: number): boolean {
    const word = index > this.last ? 0 : this.words[(index >> 5) - this.skipped]
    return ((word as number) & (1 << index)) !== 0
  }

  /** Adds a message, whose index must be above `last`. */
  add(index: number): void {
    const word = index >> 5
    if (this.added === 0) this.skipped = word
    while (this.words.length <= word - this.skipped) this.words.push(0)
    this.#flip(index)
    this.count++
    this.added++
    this.bytes += (this.page.bounds[index + 1] as number) - (this.page.bounds[index] as number)
    this.last = index
  }

  delete(index: number): void {
    this.#flip(index)
    this.count--
  }

  /** Makes the selection empty, to fill it again from another page. */
  reset(page: Page): void {
    this.page = page
    this.words = []
    this.count = this.added = this.bytes = this.#firstWord = 0
  }

  #flip(index: number): void {
    const at = (index >> 5) - this.skipped
    this.words[at] = (this.words[at] as number) ^ (1 << index)
  }
}

/** Returns the indices in a bit set, in ascending order. */
export function indicesOf({ words, skipped }: Pick<Selection, 'words' | 'skipped'>): number[] {
  const indices: number[] = []
  for (const [at, word] of words.entries())
    for (let rest = word; rest !== 0; rest &= rest - 1)
      indices.push(lowestIndex(skipped + at, rest))
  return indices
}

/** Returns the index that the lowest bit of a bit set's word stands for. */
function lowestIndex(at: number, word: number): number {
  return at * 32 + 31 - Math.clz32(word & -word)
}

/** The pages of one node, and the memory that they hold. */
export class Pages {
  /** The memory of the messages that are kept for lost peers, except what `bursts` counts. */
  lostBytes = 0
  readonly bursts: BurstMemory
  /** The page to which small messages are appended. */
  #open: Page | undefined

  constructor(bursts: BurstMemory) {
    this.bursts = bursts
  }

  /** Stores a message, and sets its `page` and `index`. */
  store(message: Queueable): void {
    const { topic, cell } = message
    const bytes = cell.end - cell.start
    const full = this.#open
    if (bytes <= SMALL_BYTES_MAX && (full === undefined || full.end + bytes > PAGE_BYTES)) {
      this.#open = new Page(Buffer.allocUnsafeSlow(PAGE_BYTES))
      full?.flush()
      if (full !== undefined) this.#compact(full)
    }
    message.page =
      bytes <= SMALL_BYTES_MAX ? (this.#open as Page) : new Page(cell.memory, cell.start)
    message.index = message.page.add(topic, cell)
  }

  /** Counts the memory of a selection. Call it with -1 before a change, and with 1 after it. */
  count(selection: Selection, sign: 1 | -1): void {
    const { page, kind, bytes, added, words } = selection
    if (kind === undefined || added === 0) return
    const { selected, charged } = page
    const heldBytes = added === 1 && bytes > SMALL_BYTES_MAX ? page.capacity : bytes
    selected[kind] += sign * (OVERHEAD.page + heldBytes + 2 * added * OVERHEAD.item)
    const burst = Math.min(page.bytes, selected.burst)
    const lost = Math.min(page.bytes - burst, selected.lost)
    const ownBytes = sign * (OVERHEAD.selection + words.length * OVERHEAD.item)
    this.bursts.bytes += burst - charged.burst + (kind === 'burst' ? ownBytes : 0)
    this.lostBytes += lost - charged.lost + (kind === 'lost' ? ownBytes : 0)
    charged.burst = burst
    charged.lost = lost
  }

  /** Ends a selection, so that its page may be freed or compacted. */
  release(selection: Selection): void {
    const { page } = selection
    this.count(selection, -1)
    page.selections.delete(selection)
    page.releasedBytes += selection.bytes
    if (page !== this.#open) this.#compact(page)
  }

  /**
   * Moves the messages that are still selected to a page of their exact size, if much of theirs is
   * unused. A slow peer would otherwise keep the messages of faster ones alive.
   */
  #compact(page: Page): void {
    // Allow less waste for lost peers, whose messages stay for minutes.
    const liveMin = page.capacity * (page.selected.lost > 0 ? 3 / 4 : 1 / 2)
    if (page.releasedBytes < page.capacity - liveMin || page.selections.size === 0) return
    page.releasedBytes = 0
    const words = new Array<number>(Math.ceil(page.bounds.length / 32)).fill(0)
    for (const selection of page.selections) {
      if (selection.bytes >= liveMin) return
      for (const [at, word] of selection.words.entries())
        (words[selection.skipped + at] as number) |= word
    }
    const live = indicesOf({ words, skipped: 0 })
    const bytes = live.reduce((sum, index) => sum + sizeOf(page.cellAt(index)), 0)
    if (bytes >= liveMin) return
    const packed = new Page(Buffer.allocUnsafeSlow(bytes))
    const moved = new Map(live.map((at) => [at, packed.add(page.topicAt(at), page.cellAt(at))]))
    packed.flush()
    for (const selection of page.selections) {
      const indices = indicesOf(selection)
      this.count(selection, -1)
      selection.reset(packed)
      for (const index of indices) selection.add(moved.get(index) as number)
      packed.selections.add(selection)
      this.count(selection, 1)
    }
    page.selections.clear()
  }
}

export function sizeOf({ start, end }: Bytes): number {
  return end - start
}
