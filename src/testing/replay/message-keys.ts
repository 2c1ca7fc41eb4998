/**
 * Turns a message's values into comparison keys, which are equal if the application sent the same
 * data.
 */
import { type Bytes, CellCodec } from '../../services/flow/association/cells.ts'
import { MESSAGE, type Message, tryDecode } from '../../services/flow/association/packet.ts'
import { FETCH } from '../../services/flow/retained/fetching/fetch.ts'
import { serviceId } from '../../services/flow/streams/shared/service-id.ts'
import { tryFieldsOf, withoutStamps } from '../../services/flow/topics/topic-cell.ts'
import type { Recording } from '../../node/recording/recording.ts'

const FETCH_SERVICE = serviceId(FETCH.kind, FETCH.name).wire

/**
 * Computes the keys for messages sent to one peer. They omit this node's timestamps, which differ
 * in a replay.
 */
export class MessageKeys {
  readonly #codec: CellCodec
  readonly #incarnation: string
  /** The ids of the streams by which the peer has fetched retained messages. */
  readonly #fetches: ReadonlySet<unknown>

  /** @param received the messages received from that peer */
  constructor({ limits, incarnation }: Recording, received: readonly Message[]) {
    this.#codec = new CellCodec(limits)
    this.#incarnation = incarnation
    this.#fetches = new Set(received.filter(opensFetch).map(({ fields: [, id] }) => id))
  }

  answersFetch({ fields: [type, id] }: Message): boolean {
    return (type === MESSAGE.values || type === MESSAGE.end) && this.#fetches.has(id)
  }

  /**
   * Returns a message's keys. A stream's failure has no key and shows up as a missing completion,
   * since its error code may only mean that the node has closed.
   */
  of(message: Message): string[] {
    const [type, , , code] = message.fields
    if (type === MESSAGE.end) return code === undefined ? ['complete'] : []
    return message.values.map((cell) => {
      if (type === MESSAGE.publish) return this.#ofPublished(cell)
      if (opensFetch(message)) return this.#ofFetchRequest(cell)
      return this.answersFetch(message) ? this.#ofFetched(cell) : keyOf(cell)
    })
  }

  #ofPublished(cell: Bytes): string {
    const unstamped = withoutStamps(tryFieldsOf(this.#codec, cell, false))
    return keyOf(unstamped === undefined ? cell : this.#codec.encode(unstamped))
  }

  /** Returns the key of a fetch request, without its checksums, which depend on timestamps. */
  #ofFetchRequest(cell: Bytes): string {
    const request = tryDecode(this.#codec, cell, false)
    if (!FETCH.request(request)) return keyOf(cell)
    const [topic, pattern, , more] = request
    return `fetch ${topic} ${pattern} ${more}`
  }

  /**
   * Returns the key of a value in a fetch reply. Omits these timing-dependent fields: the clock and
   * `queuedSince` in the reply's first value, and the age of this node's own entries.
   */
  #ofFetched(cell: Bytes): string {
    const fetched = tryDecode(this.#codec, cell, false)
    if (!FETCH.value(fetched) || fetched[1] !== this.#incarnation) return keyOf(cell)
    const [, , , memory, version = 0, count] = fetched
    if (memory === undefined) return `head ${version} ${count}`
    return this.#ofPublished({ memory, start: 0, end: memory.length })
  }
}

/** Returns whether a message asks a peer for its retained messages. */
export function opensFetch({ fields: [type, , , , service] }: Message): boolean {
  return type === MESSAGE.open && service === FETCH_SERVICE
}

function keyOf({ memory, start, end }: Bytes): string {
  return Buffer.from(memory.subarray(start, end)).toString('base64')
}
