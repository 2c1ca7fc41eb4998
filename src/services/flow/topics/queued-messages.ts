/**
 * Holds the messages of one peer's send queue in order, and counts the bytes of each topic.
 *
 * The front of the queue is ready to be sent. A longer queue continues in a `SharedBacklog`, which
 * is slower, but shares its memory with the queues of other peers.
 */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import { type Bytes, CellQueue, type Room } from '../association/cells.ts'
import { type BacklogStore, type Queueable, SharedBacklog, sizeOf } from './shared-backlog.ts'

/** The memory of one `Run` object, which exceeds the size of a small message. */
const RUN_BYTES = 48

/** What one topic has in the queue. */
interface Share {
  readonly topic: string
  bytes: number
  count: number
}

/** A stretch of the queue's front whose messages all belong to one topic. */
interface Run {
  readonly share: Share
  count: number
}

/** The messages that wait for one peer. */
export class QueuedMessages {
  length = 0
  bytes = 0
  /** The part of `bytes` that is within the reserve of each topic. */
  reservedBytes = 0
  readonly #store: BacklogStore
  readonly #reserve: number
  readonly #front = new CellQueue()
  readonly #runs = new RingQueue<Run>()
  readonly #back: SharedBacklog
  readonly #shares = new Map<string, Share>()

  /**
   * @param reserve the bytes that each topic may take, whatever other queues hold
   * @param isLost whether the messages are kept for a lost peer
   */
  constructor(store: BacklogStore, reserve: number, isLost: boolean) {
    this.#store = store
    this.#reserve = reserve
    this.#back = new SharedBacklog(store, isLost)
  }

  /** The topics that have messages in the queue. */
  get shares(): ReadonlyMap<string, Readonly<Share>> {
    return this.#shares
  }

  /** The memory that the queue holds outside the `BacklogStore`. */
  get ownBytes(): number {
    return this.#front.bytes + this.#runs.length * RUN_BYTES
  }

  /**
   * @param frontBytes how much memory the front of the queue may take
   * @param isBurst whether the message exceeds its topic's reserve
   */
  push(message: Queueable, frontBytes: number, isBurst = false): void {
    const { topic, cell } = message
    const share = this.#count(topic, cell)
    const fits = this.#back.isEmpty && !isBurst && this.ownBytes + sizeOf(cell) <= frontBytes
    if (fits) this.#pushFront(share, cell)
    else this.#back.push(this.#store.add(message), isBurst)
  }

  /**
   * Removes the first message, and the following ones that have the same topic, are adjacent in
   * memory and fit in `room`. The queue must not be empty.
   */
  shift({ count, bytes }: Room): Bytes & { readonly count: number } {
    const run = this.#firstRun()
    const cells = this.#front.shiftRun({ count: Math.min(count, run.count), bytes })
    run.count -= cells.count
    if (run.count === 0) this.#runs.shift()
    this.#resize(run.share, -sizeOf(cells), -cells.count)
    if (run.share.count === 0) this.#shares.delete(run.share.topic)
    return cells
  }

  /** Removes the messages one by one as they are read, each with its topic. */
  *drain(): Iterable<readonly [topic: string, cell: Bytes]> {
    while (this.length > 0) yield [this.#firstRun().share.topic, this.shift({ count: 1, bytes: 0 })]
  }

  *cells(): Iterable<Bytes> {
    yield* this.#front.cells()
    yield* this.#back.messages()
  }

  /** Returns a new queue with the messages of the topics that `keeps` accepts. */
  copy(isLost: boolean, keeps: (topic: string) => boolean = () => true): QueuedMessages {
    const copy = new QueuedMessages(this.#store, this.#reserve, isLost)
    const cells = this.#front.cells()[Symbol.iterator]()
    for (let at = 0, run; (run = this.#runs.at(at)); at++) {
      const { topic } = run.share
      for (let left = run.count; left > 0; left--) {
        const cell = cells.next().value as Bytes
        if (keeps(topic)) copy.#pushFront(copy.#count(topic, cell), cell)
      }
    }
    for (const message of this.#back.messages()) {
      if (!keeps(message.topic)) continue
      copy.#count(message.topic, message)
      copy.#back.push(message)
    }
    return copy
  }

  clear(): void {
    while (!this.#back.isEmpty) this.#back.shiftPage()
    this.#front.clear()
    this.#runs.drain()
    this.#shares.clear()
    this.length = this.bytes = this.reservedBytes = 0
  }

  #firstRun(): Run {
    if (this.#runs.length === 0)
      this.#back.shiftPage((one) => this.#pushFront(this.#shares.get(one.topic) as Share, one))
    return this.#runs.at(0) as Run
  }

  #pushFront(share: Share, cell: Bytes): void {
    const run = this.#runs.at(this.#runs.length - 1)
    if (run?.share === share) run.count++
    else this.#runs.push({ share, count: 1 })
    this.#front.share(cell)
  }

  /** Adds a message to the share of its topic, and returns that share. */
  #count(topic: string, cell: Bytes): Share {
    let share = this.#shares.get(topic)
    if (share === undefined) this.#shares.set(topic, (share = { topic, bytes: 0, count: 0 }))
    this.#resize(share, sizeOf(cell), 1)
    return share
  }

  #resize(share: Share, bytes: number, count: number): void {
    this.reservedBytes -= Math.min(share.bytes, this.#reserve)
    share.bytes += bytes
    share.count += count
    this.reservedBytes += Math.min(share.bytes, this.#reserve)
    this.bytes += bytes
    this.length += count
  }
}
