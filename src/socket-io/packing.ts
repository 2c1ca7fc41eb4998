/**
 * Serializes messages as JSON plus binary parts, as Socket.IO does, so that local and remote
 * clients get the same data.
 */
import * as base from 'socket.io-adapter'
import type { ClusterMessage, ClusterResponse, MessageType, ServerId } from 'socket.io-adapter'
import { isDate } from '../common/base/built-ins.ts'

/** What the adapters of a namespace send each other. */
export type Message = ClusterMessage | ClusterResponse

/** A message on the topic. A node that lacks the namespace need not parse the data. */
export type Packed = readonly [
  nsp: string,
  uid: ServerId,
  type: MessageType,
  data: string,
  parts: readonly Uint8Array[],
]

/**
 * The only key of the placeholder object that replaces a binary part. Its value is the part's
 * index.
 */
const PART = '\0part'

/** The schema of the topic. */
export function isPacked(value: unknown): value is Packed {
  if (!Array.isArray(value)) return false
  const [nsp, uid, type, data, parts] = value as unknown[]
  const hasTexts = typeof nsp === 'string' && typeof uid === 'string' && typeof data === 'string'
  return hasTexts && typeof type === 'number' && Array.isArray(parts)
}

/** Returns whether a message of this type answers a request. */
export function isResponse(type: MessageType): boolean {
  return (
    type === base.MessageType.FETCH_SOCKETS_RESPONSE ||
    type === base.MessageType.SERVER_SIDE_EMIT_RESPONSE ||
    type === base.MessageType.BROADCAST_CLIENT_COUNT ||
    type === base.MessageType.BROADCAST_ACK
  )
}

/** @throws if the message cannot be serialized as JSON */
export function pack(message: Message): Packed {
  const parts: Uint8Array[] = []
  const isForClients = message.type === base.MessageType.BROADCAST
  const data = 'data' in message ? withoutBinaries(message.data, parts, isForClients) : null
  return [message.nsp, message.uid, message.type, JSON.stringify(data), parts]
}

/** Returns a fresh message on each call, because the base class mutates it. */
export function unpack([nsp, uid, type, json, parts]: Packed): Message {
  const revive = (_key: string, value: { [PART]?: number } | null): unknown => {
    const part = typeof value?.[PART] === 'number' ? parts[value[PART]] : undefined
    return part === undefined ? value : Buffer.from(part)
  }
  const data: unknown = JSON.parse(json, parts.length > 0 ? revive : undefined)
  return { nsp, uid, type, data } as Message
}

/**
 * Replaces binary values with placeholders, and moves them to `parts`. Copies only the objects that
 * change.
 * @param isForClients whether to search the results of `toJSON` too, as Socket.IO does for local
 *   clients
 */
function withoutBinaries(value: unknown, parts: Uint8Array[], isForClients: boolean): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof ArrayBuffer)
    return withoutBinaries(new Uint8Array(value), parts, isForClients)
  if (ArrayBuffer.isView(value)) {
    const bytes = new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
    return { [PART]: parts.push(bytes) - 1 }
  }
  if (!isForClients && hasJsonForm(value)) return value
  let copy: object | undefined
  for (const key of Object.keys(value)) {
    const field: unknown = Reflect.get(value, key)
    const one =
      isForClients && hasJsonForm(field)
        ? fixedJsonForm(withoutBinaries(field.toJSON(key), parts, isForClients))
        : withoutBinaries(field, parts, isForClients)
    if (one === field) continue
    copy ??= Array.isArray(value) ? [...value] : { ...value }
    Reflect.set(copy, key, one)
  }
  return copy ?? value
}

/** Returns whether a value has a `toJSON` whose result may hold binaries. */
function hasJsonForm(value: unknown): value is { toJSON(key: string): unknown } {
  if (typeof value !== 'object' || value === null) return false
  if (!('toJSON' in value) || typeof value.toJSON !== 'function') return false
  return !ArrayBuffer.isView(value) && !isDate(value)
}

/** Wraps the result of a `toJSON`, so that `JSON.stringify` does not convert it a second time. */
function fixedJsonForm(result: unknown): object {
  return { toJSON: () => result }
}
