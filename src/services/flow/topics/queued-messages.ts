/** Holds the messages of one peer's send queue in order, and counts the bytes of each topic. */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import type { Bytes, Room } from '../association/cells.ts'
import { type Page, type Pages, type Queueable, Selection, indicesOf, sizeOf } from './pages.ts'

/** What one topic has in the queue. */
interface Share {
  readonly topic: string
  bytes: number
  count: number
}

/** The messages that wait for one peer. They are stored in the node's `Pages`. */
export class QueuedMessages {
  length = 0
  bytes = 0
  /** The part of `bytes` that is within the reserve of each topic. */
  reservedBytes = 0
  readonly #pages: Pages
  readonly #reserve: number
  readonly #selections = new RingQueue<Selection>()
  readonly #shares = new Map<string, Share>()
  /** The share that changed last, which saves a lookup for most messages. */
  #share: Share | undefined
  /** The kind of the selections that hold no burst. */
  #kind: 'lost' | undefined

  /** @param reserve the bytes that each topic may take, whatever other queues hold */
  constructor(pages: Pages, reserve: number) {
    this.#pages = pages
    this.#reserve = reserve
  }

  /** The topics that have messages in the queue. */
  get shares(): ReadonlyMap<string, Readonly<Share>> {
    return this.#shares
  }

  /** @param isBurst whether the message exceeds its topic's reserve */
  push(message: Queueable, isBurst = false): void {
    if (message.page === undefined) this.#pages.store(message)
    const { page, index } = message as { page: Page; index: number }
    const last = this.#selections.at(this.#selections.length - 1)
    const selection = last?.page === page && last.last < index ? last : this.#select(page)
    this.#pages.count(selection, -1)
    selection.add(index)
    if (isBurst) selection.kind = 'burst'
    this.#pages.count(selection, 1)
    this.#count(message.topic, sizeOf(message.cell), 1)
  }

  /**
   * Removes the first message, and the following ones that have the same topic, are adjacent in
   * memory and fit in `room`. The queue must not be empty.
   */
  shift(room: Room): Bytes & { readonly count: number } {
    const selection = this.#selections.at(0) as Selection
    const { page, first } = selection
    const { memory, bounds } = page
    const topic = page.topicAt(first)
    const start = bounds[first] as number
    const fits = (index: number): boolean =>
      index - first < room.count && (bounds[index] as number) - start < room.bytes
    let next = first
    do selection.delete(next++)
    while (selection.has(next) && fits(next) && page.topicAt(next) === topic)
    const end = bounds[next] as number
    this.#count(topic, start - end, first - next)
    if (selection.count === 0) this.#pages.release(this.#selections.shift() as Selection)
    return { memory, start, end, count: next - first }
  }

  *cells(): Iterable<Bytes> {
    for (let at = 0, selection; (selection = this.#selections.at(at)); at++)
      for (const index of indicesOf(selection)) yield selection.page.cellAt(index)
  }

  /** Returns the present messages with their topics, in a list that later changes do not affect. */
  snapshot(): Iterable<readonly [topic: string, cell: Bytes]> & { readonly length: number } {
    const copies = this.#all().map(({ page, words, skipped }) => ({
      page,
      words: [...words],
      skipped,
    }))
    return {
      length: this.length,
      *[Symbol.iterator]() {
        for (const copy of copies)
          for (const index of indicesOf(copy))
            yield [copy.page.topicAt(index), copy.page.cellAt(index)]
      },
    }
  }

  /** Sets whether the messages count toward the memory limit for lost peers. */
  markLost(isLost: boolean): void {
    this.#kind = isLost ? 'lost' : undefined
    for (const selection of this.#all()) {
      if (selection.kind === 'burst') continue
      this.#pages.count(selection, -1)
      selection.kind = this.#kind
      this.#pages.count(selection, 1)
    }
  }

  /**
   * Keeps only the messages for which `keeps` returns true. It is called for the oldest first.
   * @param keepsBursts false if no message that is left counts as a burst
   */
  retain(keeps: (topic: string, cell: Bytes) => boolean, keepsBursts: boolean): void {
    for (const former of this.#selections.drain()) {
      const { page } = former
      const kept = indicesOf(former).filter((index) => {
        const [topic, cell] = [page.topicAt(index), page.cellAt(index)]
        const isKept = keeps(topic, cell)
        if (!isKept) this.#count(topic, -sizeOf(cell), -1)
        return isKept
      })
      if (kept.length > 0) {
        const selection = this.#select(page)
        if (keepsBursts) selection.kind = former.kind
        for (const index of kept) selection.add(index)
        this.#pages.count(selection, 1)
      }
      this.#pages.release(former)
    }
  }

  clear(): void {
    for (const selection of this.#selections.drain()) this.#pages.release(selection)
    this.#shares.clear()
    this.#share = undefined
    this.length = this.bytes = this.reservedBytes = 0
  }

  #all(): Selection[] {
    const { length } = this.#selections
    return Array.from({ length }, (_, at) => this.#selections.at(at) as Selection)
  }

  /** Appends an empty selection of a page. */
  #select(page: Page): Selection {
    const selection = new Selection(page)
    selection.kind = this.#kind
    page.selections.add(selection)
    this.#selections.push(selection)
    return selection
  }

  #count(topic: string, bytes: number, count: number): void {
    let share = this.#share?.topic === topic ? this.#share : this.#shares.get(topic)
    if (share === undefined) this.#shares.set(topic, (share = { topic, bytes: 0, count: 0 }))
    this.reservedBytes -= Math.min(share.bytes, this.#reserve)
    share.bytes += bytes
    share.count += count
    this.reservedBytes += Math.min(share.bytes, this.#reserve)
    this.#share = share.count === 0 ? undefined : share
    if (share.count === 0) this.#shares.delete(topic)
    this.bytes += bytes
    this.length += count
  }
}
