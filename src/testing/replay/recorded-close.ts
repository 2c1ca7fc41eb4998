/**
 * Finds what a recorded node did not send because it was closing. The replayed node stays open, so
 * it sends those messages even if the protocol is unchanged.
 */
import { isCount } from '../../common/base/fields.ts'
import { FEATURE, MESSAGE, type Message } from '../../services/flow/association/packet.ts'
import { type MessageKeys, opensFetch } from './message-keys.ts'

/** The fields of a sent message, and the time of its packet. */
export interface TimedMessage {
  readonly atMs: number
  readonly fields: Message['fields']
}

/** The close of a recorded node, as one of its peers saw it. */
export class RecordedClose {
  readonly #keys: MessageKeys
  /** When the node told the peer that it was closing, or undefined if it never did. */
  readonly #atMs: number | undefined
  /** The ids of the streams that the node has opened. */
  readonly #opened = new Set<unknown>()
  /** The ids of the peer's streams that the node has completed. */
  readonly #completed = new Set<unknown>()

  /** @param sent the messages that the recorded node has sent to the peer */
  constructor(sent: readonly TimedMessage[], keys: MessageKeys) {
    this.#keys = keys
    this.#atMs = sent.find(announcesClose)?.atMs
    for (const { fields } of sent) {
      const [type, id, , errorCode] = fields
      if (type === MESSAGE.open) this.#opened.add(id)
      else if (type === MESSAGE.end && errorCode === undefined) this.#completed.add(id)
    }
  }

  /**
   * Returns whether the close explains a message that only the replayed node has sent. It explains
   * all that come after it. It also explains an earlier one that belongs to an unfinished fetch of
   * retained messages, because a real node spreads a fetch over several turns of the event loop.
   */
  prevents(message: Message, atMs: number): boolean {
    if (this.#atMs === undefined) return false
    if (atMs > this.#atMs) return true
    const [, id] = message.fields
    if (opensFetch(message)) return !this.#opened.has(id)
    return this.#keys.answersFetch(message) && !this.#completed.has(id)
  }
}

function announcesClose({ fields: [type, , , features] }: TimedMessage): boolean {
  if (type === MESSAGE.bye) return true
  return type === MESSAGE.mark && isCount(features) && (features & FEATURE.closing) !== 0
}
