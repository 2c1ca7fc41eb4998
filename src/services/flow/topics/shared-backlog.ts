/**
 * Stores one copy of the topic messages that wait for slow or lost peers.
 *
 * The peers may listen to different subjects, so each needs another selection of the messages. A
 * list for each peer would take more memory than small messages do. So the messages are stored in
 * pages, and a peer's backlog has only a bit mask for each page.
 */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import type { BurstMemory } from '../../../common/ports/facilities/burst-memory.ts'
import { type Bytes, copyTo } from '../association/cells.ts'

/** The number of messages in a page: as many as a small integer has bits. */
const PAGE_LENGTH = 30
/** The memory of a `StoredMessage`, with its part of a page. */
const MESSAGE_BYTES = 112
/** The memory of one page's place in one backlog. */
const MASK_BYTES = 24

/** A message on its way into the queues of its listening nodes. */
export interface Queueable {
  readonly topic: string
  readonly cell: Bytes
  /** Set by the first backlog that takes the message, so that the others share its copy. */
  stored?: StoredMessage
}

/** A message in a page. Its bytes move when the page is packed. */
export interface StoredMessage {
  readonly topic: string
  readonly page: Page
  memory: Uint8Array
  start: number
  end: number
  /** The number of backlogs that hold the message. */
  holders: number
  lostHolders: number
  /** Whether a queue took the message beyond its reserve, so that `BurstMemory` counts it. */
  isBurst: boolean
}

/** Up to `PAGE_LENGTH` messages. A message that no backlog holds leaves an empty place. */
class Page {
  readonly messages: (StoredMessage | undefined)[] = []
  /** How many more bytes may be released before the page is packed again. */
  slackBytes = Infinity

  /**
   * Copies the messages into one buffer of their exact size, so that they keep no other memory
   * alive. A message that fills most of its buffer stays there.
   */
  pack(): void {
    const small = this.messages.filter(
      (one): one is StoredMessage => one !== undefined && 2 * sizeOf(one) < one.memory.length,
    )
    const bytes = small.reduce((sum, one) => sum + sizeOf(one), 0)
    this.slackBytes = bytes === 0 ? Infinity : bytes / 4
    if (bytes === 0) return
    const memory = Buffer.allocUnsafeSlow(bytes)
    let end = 0
    for (const message of small) {
      const start = end
      message.end = end = copyTo(memory, start, message)
      message.start = start
      message.memory = memory
    }
  }
}

/** The pages of one node, and the memory that they hold. */
export class BacklogStore {
  /** The memory of the messages that lost peers hold, except those that `bursts` counts. */
  lostBytes = 0
  readonly bursts: BurstMemory
  #page = new Page()

  constructor(bursts: BurstMemory) {
    this.bursts = bursts
  }

  /** Returns the memory that a message adds to `bursts`, if a queue takes it beyond its reserve. */
  burstBytesOf({ cell, stored }: Queueable): number {
    return stored?.isBurst === true && stored.holders > 0 ? 0 : MESSAGE_BYTES + sizeOf(cell)
  }

  /** Returns the stored copy of a message, and creates it if no backlog has one. */
  add(message: Queueable): StoredMessage {
    if (message.stored !== undefined && message.stored.holders > 0) return message.stored
    if (this.#page.messages.length === PAGE_LENGTH) {
      this.#page.pack()
      this.#page = new Page()
    }
    const { topic, cell } = message
    const { memory, start, end } = cell
    const page = this.#page
    const stored = { topic, page, memory, start, end, holders: 0, lostHolders: 0, isBurst: false }
    page.messages.push(stored)
    return (message.stored = stored)
  }

  /** Records that a backlog has taken or released a message. */
  count(message: StoredMessage, by: 1 | -1, isLost: boolean, isBurst = false): void {
    this.#charge(message, -1)
    message.holders += by
    if (isLost) message.lostHolders += by
    message.isBurst ||= isBurst
    this.#charge(message, 1)
  }

  #charge(message: StoredMessage, sign: 1 | -1): void {
    const bytes = sign * (MESSAGE_BYTES + sizeOf(message))
    if (message.isBurst) this.bursts.bytes += message.holders > 0 ? bytes : 0
    else if (message.lostHolders > 0) this.lostBytes += bytes
  }
}

/** One peer's queue of the messages in a `BacklogStore`. */
export class SharedBacklog {
  readonly #store: BacklogStore
  readonly #isLost: boolean
  readonly #pages = new RingQueue<Page>()
  /** For each of `#pages`, the places of this backlog's messages. */
  readonly #masks = new RingQueue<number>()

  constructor(store: BacklogStore, isLost: boolean) {
    this.#store = store
    this.#isLost = isLost
  }

  get isEmpty(): boolean {
    return this.#pages.length === 0
  }

  /** @param isBurst whether the message exceeds the reserve of the peer's queue */
  push(message: StoredMessage, isBurst = false): void {
    const bit = 1 << message.page.messages.lastIndexOf(message)
    const last = this.#pages.length - 1
    this.#store.count(message, 1, this.#isLost, isBurst)
    if (this.#pages.at(last) === message.page && (this.#masks.at(last) as number) < bit)
      return this.#masks.push((this.#masks.pop() as number) | bit)
    this.#pages.push(message.page)
    this.#masks.push(bit)
    this.#store.bursts.bytes += MASK_BYTES
  }

  /** Removes the messages of the first page, and passes each to `take`. */
  shiftPage(take?: (message: StoredMessage) => void): void {
    const page = this.#pages.shift() as Page
    const mask = this.#masks.shift() as number
    this.#store.bursts.bytes -= MASK_BYTES
    page.messages.forEach((message, place) => {
      if (message === undefined || (mask & (1 << place)) === 0) return
      take?.(message)
      this.#store.count(message, -1, this.#isLost)
      if (message.holders > 0) return
      page.messages[place] = undefined
      page.slackBytes -= sizeOf(message)
    })
    if (page.slackBytes < 0) page.pack()
  }

  *messages(): Iterable<StoredMessage> {
    for (let at = 0, page; (page = this.#pages.at(at)); at++) {
      const mask = this.#masks.at(at) as number
      for (let place = 0; mask >>> place > 0; place++)
        if ((mask & (1 << place)) !== 0) yield page.messages[place] as StoredMessage
    }
  }
}

export function sizeOf({ start, end }: Bytes): number {
  return end - start
}
