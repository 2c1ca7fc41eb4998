/**
 * Finds what a recorded node did not send because it was closing. The replayed node stays open, so
 * it sends those messages even if the protocol is unchanged.
 */
import { isCount } from '../../common/base/fields.ts'
import { FEATURE, MESSAGE, type Message } from '../../services/flow/association/packet.ts'
import { type MessageKeys, opensFetch } from './message-keys.ts'

/** The types of the messages by which a node refuses a call, or stops its handler. */
const STOPS = new Set<unknown>([MESSAGE.refuse, MESSAGE.abort])

/** How long a busy node may take to start a fetch that the replayed node starts at once. */
const FETCH_DELAY_MS_MAX = 1_000

/** The fields of a sent message, and the time of its packet. */
export interface TimedMessage {
  readonly atMs: number
  readonly fields: Message['fields']
}

/** The close of a recorded node, as one of its peers saw it. */
export class RecordedClose {
  readonly #keys: MessageKeys
  /** When the node told the peer that it was closing, or Infinity if it never did. */
  readonly #atMs: number
  /** The ids of the streams that the node has opened. */
  readonly #opened = new Set<unknown>()
  /** The ids of the peer's streams that the node has completed. */
  readonly #completed = new Set<unknown>()
  /** The ids of the peer's calls that the node has refused or stopped while it was closing. */
  readonly #stopped = new Set<unknown>()

  /** @param sent the messages that the recorded node has sent to the peer */
  constructor(sent: readonly TimedMessage[], keys: MessageKeys) {
    this.#keys = keys
    const closingAtMs = sent.find(announcesClose)?.atMs ?? Infinity
    this.#atMs = closingAtMs
    for (const { atMs, fields } of sent) {
      const [type, id, , errorCode] = fields
      if (type === MESSAGE.open) this.#opened.add(id)
      else if (type === MESSAGE.end && errorCode === undefined) this.#completed.add(id)
      else if (STOPS.has(type) && atMs >= closingAtMs) this.#stopped.add(id)
    }
  }

  /**
   * Returns whether the close explains a message that only the replayed node has sent. These are:
   *
   * - later answers to a call that the closing node has refused or stopped;
   * - a further fetch of retained messages, from a second before the close on, and the rest of an
   *   unfinished answer to a fetch. A real node spreads both over several turns of the event loop.
   */
  prevents(message: Message, atMs: number): boolean {
    if (this.#atMs === Infinity) return false
    const [type, id] = message.fields
    if (opensFetch(message)) return !this.#opened.has(id) && atMs > this.#atMs - FETCH_DELAY_MS_MAX
    if (this.#keys.answersFetch(message)) return !this.#completed.has(id)
    const isAnswer = type === MESSAGE.values || type === MESSAGE.end
    return isAnswer && this.#stopped.has(id) && atMs > this.#atMs
  }
}

function announcesClose({ fields: [type, , , features] }: TimedMessage): boolean {
  if (type === MESSAGE.bye) return true
  return type === MESSAGE.mark && isCount(features) && (features & FEATURE.closing) !== 0
}
