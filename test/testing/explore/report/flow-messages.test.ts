/** The packets of services, topics and presence, as a diagram shows them. */
import { expect, it } from 'vitest'
import { FLOW_CHANNEL } from '../../../../src/common/model/channel.ts'
import { DEFAULT_LIMITS } from '../../../../src/common/model/limits.ts'
import { CellCodec } from '../../../../src/services/flow/association/cells.ts'
import { MESSAGE, PacketWriter } from '../../../../src/services/flow/association/packet.ts'
import { KINDS } from '../../../../src/services/flow/directory/record.ts'
import { envelopesOf } from '../../../../src/testing/explore/report/envelopes.ts'
import { flowMessagesOf } from '../../../../src/testing/explore/report/flow-messages.ts'
import { arrival, sent } from '../events.ts'

type Message = readonly [fields: readonly unknown[], ...values: unknown[]]
const codec = new CellCodec(DEFAULT_LIMITS)
const writer = new PacketWriter(codec)

function packetOf(...messages: readonly Message[]): Buffer {
  for (const [fields, ...values] of messages) {
    writer.message(fields)
    for (const value of values) writer.value(codec.encode(value))
  }
  return Buffer.from(writer.finish())
}
const part = (from: number, to: number, number: number, isLast: boolean, bytes: Buffer) =>
  sent(1, from, to, [0, 0, number, isLast, bytes], { channel: FLOW_CHANNEL })
const packet = (from: number, to: number, ...messages: readonly Message[]) => part(from, to, 0, true, packetOf(...messages))
const read = (...events: ReturnType<typeof sent>[]) => [...flowMessagesOf(events).values()]
const open = (service: string, headers?: object): Message => [[MESSAGE.open, 7, 1, 1, service, 0, headers], 'in']
const record = (kind: (typeof KINDS)[number]): Message => [[MESSAGE.record, 4, KINDS.indexOf(kind), 'name', 'key'], 'here']
const REMOVAL: Message = [[MESSAGE.record, 4]]

it.each<[string, string, Message, readonly object[]]>([
  ['a reply', 'request pay', [[MESSAGE.values, 7, 0], 42], [{ reply: 'pay', id: 7, value: 42 }]],
  ['values', 'stream feed', [[MESSAGE.values, 7, 0], 1, 2], [1, 2].map((value) => ({ next: 'feed', id: 7, value }))],
  ['a value of an unknown call', 'request pay', [[MESSAGE.values, 8, 0], 1], [{ next: '?', id: 8, value: 1 }]],
  ['an early part', 'stream feed', [[MESSAGE.part, 7, false]], []],
  ['the last part', 'stream feed', [[MESSAGE.part, 7, true]], [{ next: 'feed', id: 7, value: 'a large value, sent in parts' }]],
  ['the end of a request', 'request pay', [[MESSAGE.end, 7, 1]], []],
  ['the end of a stream', 'stream feed', [[MESSAGE.end, 7, 1]], [{ complete: 'feed', id: 7 }]],
  ['a failure', 'request pay', [[MESSAGE.end, 7, 0, 'NO', 'why']], [{ failed: 'pay', id: 7, code: 'NO', message: 'why' }]],
  ['a refusal', 'request pay', [[MESSAGE.refuse, 7, 'NO', 'why']], [{ refused: 'pay', id: 7, code: 'NO', message: 'why' }]],
  ['an abort', 'stream feed', [[MESSAGE.abort, 7, 'why']], [{ aborted: 'feed', id: 7, message: 'why' }]],
  ['a mark', 'stream feed', [[MESSAGE.mark, 7]], []],
])('reads %s of a provider', (_, service, message, expected) => {
  expect(read(packet(1, 2, open(service)), packet(2, 1, message))[1]).toStrictEqual(expected)
})

it('reads the calls and the cancellations of a caller', () => {
  const calls = [packet(1, 2, open('request pay')), packet(1, 3, open('stream a feed', { trace: '1' }))]
  expect(read(...calls, packet(1, 2, [[MESSAGE.cancel, 7]], [[MESSAGE.cancel, 0]]))).toStrictEqual([
    [{ request: 'pay', id: 7, value: 'in' }],
    [{ stream: 'a feed', id: 7, value: 'in', headers: { trace: '1' } }],
    [{ cancel: 'pay', id: 7 }],
  ])
})

it('reads publications, and the number of those that were dropped', () => {
  expect(read(packet(1, 2, [[MESSAGE.publish], ['t', '', 1], ['t', 'eu', 2, { a: 'b' }], ['t', 3]]))).toStrictEqual([
    [{ topic: 't', value: 1 }, { topic: 't', subject: 'eu', value: 2, headers: { a: 'b' } }, { topic: 't', dropped: 3 }],
  ])
})

it.each([
  ['offer', { offer: 'name' }],
  ['listener', { listener: 'name', pattern: 'key' }],
  ['presence', { presence: 'name', key: 'key', value: 'here' }],
] as const)('says that the %s of a node is withdrawn', (kind, content) => {
  expect(read(packet(1, 2, record(kind)), packet(3, 2, REMOVAL), packet(1, 2, REMOVAL))).toStrictEqual([
    [content],
    [],
    [{ ...content, withdrawn: true }],
  ])
})

it('says nothing of a publisher, even if its ref was that of an offer', () => {
  expect(read(packet(1, 2, record('offer')), packet(1, 2, record('publisher'), REMOVAL))[1]).toEqual([])
})

it('joins the parts of a packet on each path, and forgets a packet that was cut short', () => {
  const bytes = packetOf(record('offer'))
  const [head, tail] = [bytes.subarray(0, 5), bytes.subarray(5)]
  const parts = [part(1, 2, 0, false, tail), part(1, 2, 0, false, head), part(1, 3, 0, false, tail), part(1, 2, 1, true, tail)]
  expect(read(...parts)).toEqual([[], [], [], [{ offer: 'name' }]])
})

it('marks a value that cannot be read, and skips other channels', () => {
  const bytes = packetOf([[MESSAGE.values, 7, 0], 1])
  bytes[bytes.length - 1] = 0xc1
  expect(read(sent(1, 1, 2, 'plain'), part(1, 2, 0, true, bytes))).toEqual([[{ unreadable: MESSAGE.values }]])
})

it('names an envelope after its first message, and has none for a handshake', () => {
  const sends = [packet(1, 2, [[MESSAGE.mark, 1]]), packet(1, 2, open('request pay')), packet(1, 2, record('offer'), REMOVAL)]
  const events = sends.flatMap((event) => [event, arrival(event)])
  const envelopes = envelopesOf(events, events)
  expect([...envelopes.keys()]).toEqual(events.slice(2))
  expect([...new Set(envelopes.values())].map(({ name, text, arrivals }) => [name, text, arrivals.length])).toEqual([
    ['request pay', '{"id":7,"request":"pay","value":"in"}', 1],
    ['offer name', '[{"offer":"name"},{"offer":"name","withdrawn":true}]', 1],
  ])
})
