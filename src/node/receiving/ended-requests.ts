/** Remembers which requests have ended, so that late replies to them can be dropped. */
import type { Envelope, MsgId } from '../../common/model/envelope.ts'
import { CHANNELS } from '../../common/runtime/diagnostics.ts'

/** The ids per block. Each block is a 32-bit mask. */
const BLOCK_IDS = 32
/**
 * The most blocks to keep. They cover half a million consecutive `msgId`s, including those of other
 * envelopes.
 */
const BLOCKS_MAX = 2 ** 14

/**
 * A bitset of the `msgId`s of requests that no longer wait for a reply. The oldest ids are evicted.
 */
export class EndedRequests {
  /** The number of replies that arrived after their request had ended. */
  lateReplies = 0
  readonly #node: object
  readonly #blocks = new Map<number, number>()
  #highest = -1

  /** @param node identifies the node on the diagnostics channel `rx-cluster:late-reply` */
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

  /**
   * Forgets an id that is being reused, which can happen if the application chooses its own ids.
   */
  delete(msgId: MsgId): void {
    // Fast path: an id that the node assigns itself is normally above `#highest`.
    if (msgId > this.#highest || !this.has(msgId)) return
    const block = blockOf(msgId)
    this.#blocks.set(block, (this.#blocks.get(block) as number) & ~bitOf(msgId))
  }

  /**
   * Counts a late reply without decoding it, unless the diagnostics channel has subscribers.
   * @returns whether the reply can be dropped
   */
  dropUnread(): boolean {
    if (CHANNELS.lateReply.hasSubscribers) return false
    this.lateReplies++
    return true
  }

  /** Counts a late reply, and publishes it on the diagnostics channel. */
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
