/** Virtual connections and the bus, on a real server. */
import { type NatsConnection, connect } from '@nats-io/transport-node'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { natsTransport } from '../../../../src/nats.ts'
import {
  PACKET,
  type Packet,
  decodePacket,
  encodePacket,
} from '../../../../src/node/transports/nats/packets.ts'
import { runtime } from '../../../../src/common/runtime/runtime.ts'
import { transportContract } from '../contract.ts'
import { bindTo, dialTo, sendHello } from '../recorded-ends.ts'
import { client, eventually, server, startNats, withNats } from './servers.ts'

const MIB = 2 ** 20
const as = (pid: number) => ({ self: { cluster: 'c', pid }, maxPartBytes: 16 * MIB, to: 1 })

/** Loses the packets that `isLost` selects, as a broken route between servers does. */
function lose(connection: NatsConnection, isLost: (packet: Packet, subject: string) => boolean) {
  const publish = connection.publish.bind(connection)
  connection.publish = (subject, data, options) => {
    if (!isLost(decodePacket(data as Uint8Array)!, subject)) publish(subject, data, options)
  }
}

withNats('NATS', () => {
  let shared: { url: string; close(): void }
  let connection: NatsConnection
  let names = 0
  beforeAll(async () => {
    shared = await startNats()
    connection = await connect({ servers: shared.url })
  })
  afterAll(async () => {
    await connection.close()
    shared.close()
  })

  transportContract(
    'nats',
    () => natsTransport(connection),
    () => `nats://name-${++names}`,
  )

  async function pair(url = shared.url) {
    const [far, near] = [await client(url), await client(url)]
    const binding = await bindTo(natsTransport(far), `nats://name-${++names}`, as(1))
    onTestFinished(() => binding.close())
    const dial = () => dialTo(natsTransport(near), binding.endpoint, as(2))
    return { far, near, binding, dial, caller: await dial() }
  }

  it.each([
    [16_384, 16_384],
    [MIB, 256 * 1024],
  ])('with a max_payload of %i, sends pieces of %i bytes', async (max, piece) => {
    const { near, binding, caller } = await pair((await server(`max_payload: ${max}`)).url)
    const publish = vi.spyOn(near, 'publish')
    const large = Buffer.alloc(15 * MIB, 'abcdefg')
    caller.send(large)
    await binding.waitUntil(() => binding.frames.length === 1)
    expect(large.equals(binding.frames[0]!.parts[0]!)).toBe(true)
    expect(Math.max(...publish.mock.calls.map(([, data]) => data!.length))).toBe(piece)
  })

  it('follows a max_payload that the server lowers on an open connection', async () => {
    const { near, binding, caller } = await pair()
    near.info!.max_payload = 20_000
    caller.send(Buffer.alloc(MIB))
    await eventually(() => expect(binding.frames.length + caller.closed).toBe(1))
    expect(binding.frames).toHaveLength(1)
  })

  it.each([
    ['two pieces', (n: number) => n === 4 || n === 5],
    ['a whole window', (n: number) => n <= 2],
  ])('closes after the loss of %s, and delivers no mixture', async (_, isLost) => {
    const { near, binding, caller } = await pair()
    let pieces = 0
    lose(near, ({ type }) => type === PACKET.data && isLost(++pieces))
    for (const byte of [1, 2]) caller.send(Buffer.alloc(MIB, byte))
    await caller.waitUntil(() => caller.closed > 0)
    expect(caller.reason).toContain('NATS lost a message')
    expect(binding.frames).toHaveLength(0)
  })

  it('keeps under 24 MiB in flight to one connection, and recovers lost credit', async () => {
    const { far, near, binding, dial } = await pair()
    const callers = await Promise.all(Array.from({ length: 16 }, dial))
    const publish = vi.spyOn(far, 'publish')
    let isStopped = true
    // Credit follows the rate of arrival, which must not depend on this machine.
    const clock = vi.spyOn(runtime, 'nowMs').mockReturnValue(runtime.nowMs())
    onTestFinished(() => clock.mockRestore())
    // Only the first 2 MiB of each caller arrive, which announce 6 MiB more.
    const ends = new Map<string, number>()
    lose(near, ({ type, offset, body }, subject) => {
      if (!isStopped || type !== PACKET.data) return false
      if (offset < 2 * MIB) ends.set(subject, offset + body.length)
      return offset >= 2 * MIB
    })
    const large = Buffer.alloc(8 * MIB)
    for (const caller of callers) caller.send(large)
    await eventually(() =>
      expect([...ends.values()].filter((end) => end >= 2 * MIB)).toHaveLength(16),
    )
    const arrived = [...ends.values()].reduce((sum, end) => sum + end)
    const other = await dial()
    await sendHello(binding, other)
    await new Promise(setImmediate)
    const limits = new Map(
      publish.mock.calls.map(([to, data]) => [to, decodePacket(data as Uint8Array)!.offset]),
    )
    const granted = [...limits.values()].reduce((sum, limit) => sum + limit) - arrived
    clock.mockRestore()
    expect(granted).toBeGreaterThan(8 * MIB)
    expect(granted).toBeLessThan(24 * MIB)

    await Promise.all(callers.map((caller) => caller.close()))
    isStopped = false
    let credits = 0
    lose(far, ({ type }) => type === PACKET.credit && ++credits === 1)
    other.send(large)
    await binding.waitUntil(() => binding.frames.length === 2)
  })

  it('ignores packets of another pid, and reports foreign messages', async () => {
    const { near, binding, caller } = await pair()
    const address = await sendHello(binding, caller)
    for (const from of ['3', '02', 'x'])
      near.publish(`rxc.c.${from}.1.${address}`, encodePacket(PACKET.close))
    for (const text of ['', 'not a packet of ours']) {
      near.publish(`rxc.c.2.1.${address}`, text)
      near.publish(`rxc.c.2.1.b.name-${names}`, text)
    }
    expect(await sendHello(binding, caller)).toBe(address)
    expect(binding.limited[0]).toContain('unrecognized message on the NATS subject "rxc.c.02.1.')
  })

  it('bounds what the bus buffers for a stopped server, and sends copies in order', async () => {
    const own = await server()
    const bus = natsTransport(await client(own.url)).bus!(as(1).self)
    const heard: number[] = []
    await new Promise<void>((subscribed) =>
      bus.subscribe('t.>', { subscribed, message: (_, bytes) => heard.push(bytes[0]!) }),
    )
    own.stop()
    const bytes = Buffer.alloc(MIB)
    const results = Array.from({ length: 20 }, (_, n) => bus.publish('t.a', bytes.fill(n)))
    expect(results.indexOf('16 MiB is already queued for the NATS server')).toBe(16)
    expect(bus.publish('m.all', Buffer.from('a heartbeat'))).toBeUndefined()
    own.resume()
    await eventually(() =>
      expect(bus.publish('t.a', bytes.fill(16).subarray(0, 1))).toBeUndefined(),
    )
    bytes.fill(99)
    await eventually(() => expect(heard).toEqual([...Array(17).keys()]))
  })

  it('refuses what is no usable connection', async () => {
    for (const wrong of [
      undefined,
      Promise.resolve(connection),
      await client(shared.url, { noEcho: true }),
    ]) {
      expect(() => natsTransport(wrong as never)).toThrow('await connect()')
    }
  })
})
