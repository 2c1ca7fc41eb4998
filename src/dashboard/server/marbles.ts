/**
 * Turns a node's sampled envelopes into marbles (the dots on the page's timeline) with readable
 * text.
 */
import { type Observable, bufferTime, catchError, map, of, repeat, share } from 'rxjs'
import { isBytes } from '../../common/base/built-ins.ts'
import { messageOf } from '../../common/base/thrown-text.ts'
import { messagePack } from '../../common/codec/message-pack.ts'
import { preview, shorten } from '../../status/preview.ts'
import { ENVELOPES, type EnvelopeSample, SAMPLE_MS } from '../protocol.ts'
import { CellCodec } from '../../services/flow/association/cells.ts'
import {
  type Fields,
  MESSAGE,
  readPacket,
  tryDecode,
} from '../../services/flow/association/packet.ts'
import { observe } from '../../services/flow/observe.ts'
import { FLOW_CHANNEL } from '../../common/model/channel.ts'
import { DEFAULT_LIMITS } from '../../common/model/limits.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import type { Marble, MarbleBatch } from './view.ts'

const TEXT_MAX = 4_000
const RETRY_MS = 1_000
const MESSAGE_NAMES = new Map<unknown, string>(
  Object.entries(MESSAGE).map(([name, type]) => [type, name]),
)
const codec = messagePack()
const cells = new CellCodec(DEFAULT_LIMITS)

/** Emits a node's marbles in batches. The node is sampled only while a browser is subscribed. */
export function marblesOf(client: ClusterNode, pid: Pid): Observable<MarbleBatch> {
  let lastId = 0
  const toMarble = ({ ageMs, body, error, ...fields }: EnvelopeSample): Marble => {
    const text = body ? textOf(body, fields.channel) : error
    return { ...fields, id: ++lastId, atMs: Math.round(Date.now() - ageMs), text }
  }
  return observe(client, pid, ENVELOPES, null).pipe(
    map(toMarble),
    bufferTime(SAMPLE_MS),
    map((marbles) => ({ atMs: Date.now(), marbles })),
    catchError((error) => of({ atMs: Date.now(), marbles: [], problem: messageOf(error) })),
    repeat({ delay: RETRY_MS }),
    share(),
  )
}

/**
 * Formats a message body. Stream and topic packets are unpacked, unless they span several
 * envelopes.
 */
export function textOf(body: Uint8Array, channel: string | undefined): string {
  const msg = codec.decode(body, 0, body.length)
  const packet: unknown = channel === FLOW_CHANNEL && Array.isArray(msg) && msg.at(-1)
  const messages = isBytes(packet) ? readPacket(packet, cells) : undefined
  if (messages === undefined || messages.length === 0) return preview(msg, TEXT_MAX)
  const lines = messages.flatMap(({ fields, values }) => [
    headingOf(fields),
    ...values.map((cell) => preview(tryDecode(cells, cell), TEXT_MAX)),
  ])
  return shorten(lines.join('\n'), TEXT_MAX)
}

/**
 * Formats a message's heading. Omits the flow control counters that would push a call's values out
 * of sight.
 */
function headingOf([type, ...fields]: Fields): string {
  const [id, , , service, , headers] = fields
  const name = MESSAGE_NAMES.get(type) ?? type
  if (type === MESSAGE.open) return words(`call ${id}:`, service, headers)
  if (type === MESSAGE.values || type === MESSAGE.end) {
    return words(`call ${id}:`, name, ...fields.slice(2))
  }
  return words(name, ...fields)
}

function words(...parts: unknown[]): string {
  return parts
    .filter((part) => part !== undefined)
    .map((part) => (typeof part === 'string' ? part : preview(part, TEXT_MAX)))
    .join(' ')
}
