/** Remembers which requests have ended, and drops the replies that still come to them. */
import type { Envelope, MsgId } from '../../common/model/envelope.ts'
import { CHANNELS } from '../../common/runtime/diagnostics.ts'

/** One number has a bit for each of them. */
const BLOCK_IDS = 32
/** Half a million ids that follow one another: of requests, and of what was sent between them. */
const BLOCKS_MAX = 2 ** 14

/** The `msgId`s of requests that nothing waits for any more. The oldest ones are forgotten. */
export class EndedRequests {
  /** How many replies came to them. */
  lateReplies = 0
  readonly #node: object
  readonly #blocks = new Map<number, number>()
  #highest = -1

  /** @param node stands in the messages of `rx-cluster:late-reply` */
  constructor(node: object) {
    this.#node = node
  }

  get isEmpty(): boolean {
    return this.#blocks.size === 0
  }

  has(msgId: MsgId): boolean {
    return ((this.#blocks.get(blockOf(msgId)) ?? 0) & bitOf(msgId)) !== 0
  }

  add(msgId: MsgId): void {
    const block = blockOf(msgId)
    const bits = this.#blocks.get(block)
    this.#blocks.set(block, (bits ?? 0) | bitOf(msgId))
    this.#highest = Math.max(this.#highest, msgId)
    if (bits !== undefined || this.#blocks.size <= BLOCKS_MAX) return
    for (const oldest of this.#blocks.keys()) {
      this.#blocks.delete(oldest)
      return
    }
  }

  /** Forgets an id that is sent again: an application may choose its own. */
  delete(msgId: MsgId): void {
    // Every id that the node assigns is new, and costs no more than this.
    if (msgId > this.#highest || !this.has(msgId)) return
    const block = blockOf(msgId)
    this.#blocks.set(block, (this.#blocks.get(block) as number) & ~bitOf(msgId))
  }

  /** Counts a reply to one of them, unless something must get it. @returns whether it did */
  dropUnread(): boolean {
    if (CHANNELS.lateReply.hasSubscribers) return false
    this.lateReplies++
    return true
  }

  /** Counts and publishes a reply to one of them. */
  reply(envelope: Envelope): void {
    this.lateReplies++
    const { lateReply } = CHANNELS
    if (lateReply.hasSubscribers) lateReply.publish({ mailbox: this.#node, envelope })
  }
}

function blockOf(msgId: MsgId): number {
  return Math.floor(msgId / BLOCK_IDS)
}

function bitOf(msgId: MsgId): number {
  return 1 << (msgId % BLOCK_IDS)
}
