/** Turns the sampled envelopes of a node into marbles with readable messages. */
import { type Observable, bufferTime, catchError, map, of, repeat, share } from 'rxjs'
import { messageOf } from '../../base/thrown-text.ts'
import { messagePack } from '../../codec/message-pack.ts'
import { preview } from '../../dashboard/preview.ts'
import { ENVELOPES, type EnvelopeSample, SAMPLE_MS } from '../../dashboard/protocol.ts'
import { CellCodec } from '../../flow/association/cells.ts'
import { MESSAGE, readPacket, tryDecode } from '../../flow/association/packet.ts'
import { observe } from '../../flow/observe.ts'
import { FLOW_CHANNEL } from '../../model/channel.ts'
import { DEFAULT_LIMITS } from '../../model/limits.ts'
import type { Pid } from '../../model/pid.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import type { Marble, MarbleBatch } from './view.ts'

const TEXT_MAX = 4_000
const RETRY_MS = 1_000
const MESSAGE_NAMES = new Map<unknown, string>(
  Object.entries(MESSAGE).map(([name, type]) => [type, name]),
)
const codec = messagePack()
const cells = new CellCodec(DEFAULT_LIMITS)

/** The node is tapped only while a browser is subscribed. */
export function marblesOf(client: ClusterNode, pid: Pid): Observable<MarbleBatch> {
  let lastId = 0
  const toMarble = ({ ageMs, body, ...fields }: EnvelopeSample): Marble => {
    const text = body && preview(decode(body, fields.channel), TEXT_MAX)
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

/** Streams and topics travel as packets, which are unpacked unless they span several envelopes. */
function decode(body: Uint8Array, channel: string | undefined): unknown {
  const msg = codec.decode(body, 0, body.length)
  const packet: unknown = channel === FLOW_CHANNEL && Array.isArray(msg) && msg.at(-1)
  const messages = packet instanceof Uint8Array ? readPacket(packet, cells) : undefined
  if (messages === undefined) return msg
  return messages.map(({ fields: [type, ...fields], values }) => ({
    type: MESSAGE_NAMES.get(type) ?? type,
    fields,
    values: values.map((cell) => tryDecode(cells, cell)),
  }))
}
