/**
 * Compares what an application has sent through streams, services, topics and presence. The raw
 * packets cannot be compared, because timing decides how values are batched, and when demand and
 * announcements are exchanged.
 */
import { isBytes } from '../../common/base/built-ins.ts'
import { CellCodec } from '../../services/flow/association/cells.ts'
import { MESSAGE, type Message, readPacket } from '../../services/flow/association/packet.ts'
import { FLOW_CHANNEL } from '../../common/model/channel.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { Recording } from '../../node/recording/recording.ts'
import type { NodeTraceEvent, ReceivedEvent, SentEvent } from '../../node/recording/trace-event.ts'
import { type Differences, unexpectedDifferencesOf } from './differences.ts'
import { MessageKeys } from './message-keys.ts'
import { RecordedClose, type TimedMessage } from './recorded-close.ts'

/** One value, or the completion of a stream. */
interface Item {
  /** The sequence that the item belongs to. Order is compared only within a lane. */
  readonly lane: string
  readonly key: string
  /** The last envelope of the packet that contains the item. */
  readonly event: SentEvent
  readonly message: Message
}

export function isFlow(event: NodeTraceEvent): boolean {
  return 'channel' in event && event.channel === FLOW_CHANNEL
}

/**
 * Returns whether an envelope introduces its sender, or is the sender's first in a new association.
 * An association is the state that two nodes share for streams, topics and presence.
 */
export function beginsAssociation({ msg }: SentEvent | ReceivedEvent): boolean {
  return Array.isArray(msg) && msg[2] === 0
}

/** Returns the epochs of an envelope's sender and receiver, or 0 for an unknown epoch. */
export function epochsOf({ msg }: SentEvent | ReceivedEvent): { epoch: number; toEpoch: number } {
  const [epoch = 0, toEpoch = 0] = Array.isArray(msg) ? (msg as number[]) : []
  return { epoch, toEpoch }
}

/** Reassembles packets from recorded envelopes. */
export class PacketReader {
  readonly #codec: CellCodec
  /** The parts of each incomplete packet, keyed by peer and direction. */
  readonly #parts = new Map<string, Uint8Array[]>()

  constructor({ limits }: Recording) {
    this.#codec = new CellCodec(limits)
  }

  /**
   * Adds an envelope. Returns the packet's messages if the envelope completes it, or else an empty
   * list.
   */
  read(event: SentEvent | ReceivedEvent): Message[] {
    const [, , , isLast, bytes] = Array.isArray(event.msg) ? (event.msg as unknown[]) : []
    const link = event.type === 'sent' ? `to ${event.to}` : `from ${event.from}`
    const parts = beginsAssociation(event) ? [] : (this.#parts.get(link) ?? [])
    this.#parts.set(link, parts)
    if (isBytes(bytes)) parts.push(bytes)
    if (isLast !== true) return []
    return readPacket(Buffer.concat(parts.splice(0)), this.#codec) ?? []
  }
}

/**
 * Compares the recorded and replayed packets sent to one peer.
 * @returns the envelopes whose content differs
 */
export function compareFlow(
  recording: Recording,
  pid: Pid,
  recorded: readonly SentEvent[],
  replayed: readonly SentEvent[],
): Differences<SentEvent> {
  const keys = new MessageKeys(recording, messagesFrom(pid, recording))
  const [before, now] = [itemsIn(recorded, recording, keys), itemsIn(replayed, recording, keys)]
  const close = new RecordedClose(timedMessagesIn(recorded, recording), keys)
  const { missing, added } = unexpectedDifferencesOf(
    before,
    now,
    ({ lane, key }) => `${lane} ${key}`,
    ({ message, event }) => close.prevents(message, event.atMs),
  )
  return { missing: eventsOf(missing), added: eventsOf(added) }
}

/**
 * Returns the recording without the packets that arrived after the node's `bye`. The closing node
 * has ignored them, but the replayed node stays open, and would react to them.
 */
export function withoutIgnoredPackets(recording: Recording): Recording {
  const packets = new PacketReader(recording)
  const isBye = ({ fields: [type] }: Message): boolean => type === MESSAGE.bye
  const byeIndex = recording.events.findIndex(
    (event) => event.type === 'sent' && isFlow(event) && packets.read(event).some(isBye),
  )
  if (byeIndex < 0) return recording
  const events = recording.events.filter(
    (event, index) => index < byeIndex || event.type !== 'received' || !isFlow(event),
  )
  return { ...recording, events }
}

/**
 * Returns the likely reasons why stream, service, topic or presence traffic differs in a replay.
 */
export function flowLimitsOf(recording: Recording, trace: readonly NodeTraceEvent[]): string[] {
  const traffic = 'streams, services, topics or presence'
  const reasons: string[] = []
  if (recording.dropped > 0) {
    const advice = 'raise recordEvents and recordBytes'
    reasons.push(
      'streams, services, topics and presence can only be replayed from the start, but the ' +
        `recording has dropped its earliest events: ${advice}`,
    )
  }
  if (!trace.some((event) => event.type === 'sent' && isFlow(event))) {
    reasons.push(
      `the recorded node used ${traffic}, but the replayed protocol does not: pass the ` +
        'protocol that the node ran',
    )
  }
  if (reasons.length > 0) return reasons
  return [
    `the node's traffic for ${traffic} differs from the recording. If the protocol is ` +
      'unchanged, the cause is timing. It determines which provider gets a call, which ' +
      'listeners are known, and which updates are merged',
  ]
}

function messagesFrom(pid: Pid, recording: Recording): Message[] {
  const packets = new PacketReader(recording)
  return recording.events.flatMap((event) =>
    event.type === 'received' && event.from === pid && isFlow(event) ? packets.read(event) : [],
  )
}

function timedMessagesIn(events: readonly SentEvent[], recording: Recording): TimedMessage[] {
  const packets = new PacketReader(recording)
  return events.flatMap((event) =>
    packets.read(event).map(({ fields }) => ({ atMs: event.atMs, fields })),
  )
}

function itemsIn(events: readonly SentEvent[], recording: Recording, keys: MessageKeys): Item[] {
  const packets = new PacketReader(recording)
  const items = events.flatMap((event) =>
    packets.read(event).flatMap((message) => {
      const lane = laneOf(message)
      return keys.of(message).map((key) => ({ lane, key, event, message }))
    }),
  )
  // Ignore fetched copies of messages that were also published live. Whether a fetch repeats one
  // depends on its timestamp.
  const published = items.filter(({ message }) => message.fields[0] === MESSAGE.publish)
  const live = new Set(published.map(({ key }) => key))
  return items
    .filter(({ message, key }) => !(keys.answersFetch(message) && live.has(key)))
    .toSorted((a, b) => Number(a.lane > b.lane) - Number(a.lane < b.lane))
}

/**
 * Returns the sequence within which a message is compared. A reply's `values` and `end` messages
 * are grouped by the id that the recorded caller chose, and other messages by their type and string
 * fields, such as a service's name.
 */
function laneOf({ fields }: Message): string {
  const [type, id] = fields
  if (type === MESSAGE.values || type === MESSAGE.end) return `answer ${id}`
  return JSON.stringify([type, ...fields.filter((field) => typeof field === 'string')])
}

function eventsOf(items: readonly Item[]): SentEvent[] {
  return [...new Set(items.map(({ event }) => event))]
}
