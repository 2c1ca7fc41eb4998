/**
 * Decodes the packets of streams, services, topics and presence into the application's messages.
 */
import { isBytes, isError } from '../../../common/base/built-ins.ts'
import { CellCodec } from '../../../services/flow/association/cells.ts'
import {
  MESSAGE,
  type Message,
  readPacket,
  tryDecode,
} from '../../../services/flow/association/packet.ts'
import { KINDS } from '../../../services/flow/directory/record.ts'
import {
  type TopicFields,
  dropCountIn,
  headersIn,
  listenedTopicIn,
  subjectIn,
  valueIn,
} from '../../../services/flow/topics/topic-cell.ts'
import { FLOW_CHANNEL } from '../../../common/model/channel.ts'
import { DEFAULT_LIMITS } from '../../../common/model/limits.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { SentEvent, TraceEvent } from '../../../node/recording/trace-event.ts'

/**
 * Maps each send on the flow channel to the application messages in it. The list is empty for
 * control messages such as handshakes and demand, and for all but the last envelope of a packet.
 */
export function flowMessagesOf(
  trace: readonly TraceEvent[],
): ReadonlyMap<TraceEvent, readonly object[]> {
  const reader = new FlowReader()
  return new Map(
    trace.flatMap((event) =>
      event.type === 'sent' && event.channel === FLOW_CHANNEL
        ? [[event, reader.read(event)] as const]
        : [],
    ),
  )
}

class FlowReader {
  readonly #codec = new CellCodec({ ...DEFAULT_LIMITS, maxMessageValues: 2 ** 30 })
  readonly #parts = new Map<string, Uint8Array[]>()
  /** The service of each call, such as `request pay`, keyed by caller, provider and id. */
  readonly #services = new Map<string, string>()
  /** The announced offers, listeners and presence entries, keyed by path and record number. */
  readonly #records = new Map<string, object>()

  read({ pid, to, msg }: SentEvent): readonly object[] {
    const [, , number, isLast, bytes] = Array.isArray(msg) ? (msg as unknown[]) : []
    const parts = (number === 0 ? undefined : this.#parts.get(`${pid} ${to}`)) ?? []
    this.#parts.set(`${pid} ${to}`, parts)
    if (isBytes(bytes)) parts.push(bytes)
    if (isLast !== true) return []
    const messages = readPacket(Buffer.concat(parts.splice(0)), this.#codec) ?? []
    return messages.flatMap((message) => this.#contentOf(message, pid, to))
  }

  #contentOf(
    { fields: [type, id, ...rest], values: cells }: Message,
    from: Pid,
    to: Pid,
  ): readonly object[] {
    const values =
      type === MESSAGE.part ? [] : cells.map((cell) => tryDecode(this.#codec, cell, false))
    if (values.some(isError)) return [{ unreadable: type }]
    if (type === MESSAGE.open) this.#services.set(`${from} ${to} ${id}`, String(rest[2]))
    const isOfCaller = type === MESSAGE.open || type === MESSAGE.cancel
    const service = this.#services.get(isOfCaller ? `${from} ${to} ${id}` : `${to} ${from} ${id}`)
    const [, kind = 'stream', name = '?'] = /^(\S+) (.*)$/s.exec(service ?? '') ?? []
    switch (type) {
      case MESSAGE.open:
        return [{ [kind]: name, id, value: values[0], ...(rest[4] ? { headers: rest[4] } : {}) }]
      case MESSAGE.values:
        return values.map((value) => ({ [kind === 'request' ? 'reply' : 'next']: name, id, value }))
      case MESSAGE.part:
        return rest[0] === true ? [{ next: name, id, value: 'a large value, sent in parts' }] : []
      case MESSAGE.end:
        if (rest[1] !== undefined) return [{ failed: name, id, code: rest[1], message: rest[2] }]
        return kind === 'request' ? [] : [{ complete: name, id }]
      case MESSAGE.refuse:
        return [{ refused: name, id, code: rest[0], message: rest[1] }]
      case MESSAGE.abort:
        return [{ aborted: name, id, message: rest[0] }]
      case MESSAGE.cancel:
        return id === 0 ? [] : [{ cancel: name, id }]
      case MESSAGE.publish:
        return values.map(publicationOf)
      case MESSAGE.record:
        return this.#recordOf(`${from} ${to} ${id}`, rest, values[0])
      default:
        return []
    }
  }

  #recordOf(
    ref: string,
    [index, name, key]: readonly unknown[],
    value: unknown,
  ): readonly object[] {
    const kind = KINDS[index as number]
    if (kind === undefined) {
      const withdrawn = this.#records.get(ref)
      return withdrawn === undefined ? [] : [{ ...withdrawn, withdrawn: true }]
    }
    this.#records.delete(ref)
    if (kind === 'publisher') return []
    const details = { offer: {}, listener: { pattern: key }, presence: { key, value } }[kind]
    const record = { [kind]: name, ...details }
    this.#records.set(ref, record)
    return [record]
  }
}

function publicationOf(cell: unknown): object {
  const fields = cell as TopicFields
  const topic = listenedTopicIn(fields)
  const dropped = dropCountIn(fields)
  if (dropped !== undefined) return { topic, dropped }
  const subject = subjectIn(fields)
  const value = valueIn(fields)
  const headers = headersIn(fields)
  return { topic, ...(subject ? { subject } : {}), value, ...(headers ? { headers } : {}) }
}
