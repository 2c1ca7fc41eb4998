/** Hardened bindings and connections, against peers that would fill or end libzmq. */
import { afterEach, describe, expect, it } from 'vitest'
import { AllowList, keyPairOf } from '../keyed-transport.ts'
import { type Claims, ZmtpClient, curveMechanism } from '../../../../tools/faults/test/zmtp-client.ts'
import { LIMITS, type TestBinding, bindTo, dialTo, sendHello } from '../recorded-ends.ts'
import type { ZmqTransportOptions } from '../../../../src/node/transports/zmq/addon-transport.ts'
import { zmqTransport } from '../../../../src/node/transports/zmq/zmq-transport.ts'

const MEMBER = keyPairOf('member')
const security = new AllowList('one', [MEMBER])
const serverKey = security.keys.publicKey
const hardening = { maxConnectionsPerAddress: 3 }
const ANY_PORT = 'tcp://127.0.0.1:0'
const MIB = 2 ** 20

const ends: { close(): unknown }[] = []
afterEach(() => Promise.all(ends.splice(0).map((end) => end.close())))

function tracked<T extends { close(): unknown }>(end: T): T {
  ends.push(end)
  return end
}

async function bind(tuning: ZmqTransportOptions = {}): Promise<TestBinding> {
  return tracked(await bindTo(zmqTransport(tuning), ANY_PORT, { ...LIMITS, security, hardening }))
}

/** Connects without hardening, as a link from another machine may. */
async function dial({ endpoint }: TestBinding) {
  const options = { ...LIMITS, to: 1, security: { keys: MEMBER, serverKey } }
  return tracked(await dialTo(zmqTransport(), endpoint, options))
}

function byHand({ endpoint }: TestBinding, claims: Claims = {}, localAddress = '127.0.0.1') {
  const mechanism = curveMechanism({ ...MEMBER, serverKey }, claims)
  return tracked(new ZmtpClient(Number(new URL(endpoint).port), { mechanism, localAddress }))
}

function block(durationMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, durationMs)
}

async function firstLimit(binding: TestBinding): Promise<string | undefined> {
  await binding.waitUntil(() => binding.limited.length > 0)
  return binding.limited[0]
}

describe('a hardened binding', () => {
  it.each([
    ['parts', 2_000, 0],
    ['bytes', 3, MIB],
  ])('closes only the connection whose frame has too many %s', async (_, count, bytes) => {
    const binding = await bind()
    const [honest, hostile] = await Promise.all([dial(binding), dial(binding)])
    await sendHello(binding, honest)
    const id = await sendHello(binding, hostile)
    hostile.send(...Array.from({ length: count }, () => Buffer.alloc(bytes)))
    expect(await firstLimit(binding)).toContain(
      '127.0.0.1 sent a frame with too many parts or bytes',
    )
    await hostile.waitUntil(() => hostile.closed > 0)
    await sendHello(binding, honest)
    expect([binding.frames.length, binding.disconnected]).toEqual([3, [id]])
  })

  it('takes whole frames of many times its window, also while the event loop is blocked', async () => {
    const binding = await bind()
    const connection = await dial(binding)
    await sendHello(binding, connection)
    binding.onFrame = () => {
      binding.onFrame = undefined
      block(1_200)
    }
    for (let count = 0; count < 12; count++) connection.send(Buffer.alloc(MIB), Buffer.alloc(MIB))
    await binding.waitUntil(() => binding.frames.length === 13 || binding.limited.length > 0)
    expect(binding.limited).toEqual([])
  })

  it('takes no large part before the first frame', async () => {
    const binding = await bind({ handshakeMs: 30_000 })
    const connection = await dial(binding)
    connection.send(Buffer.alloc(100_000))
    expect(await firstLimit(binding)).toContain('too many parts or bytes')
  })

  it('closes a connection that sends no frame', async () => {
    const binding = await bind({ handshakeMs: 300 })
    const client = byHand(binding)
    await client.open()
    await client.closed
    expect(await firstLimit(binding)).toContain('sent no frame within 0.6 s')
  })

  it('closes a connection that has fallen silent', async () => {
    const binding = await bind({ heartbeatMs: 200, heartbeatTimeoutMs: 400 })
    const client = byHand(binding)
    await client.open()
    client.send([Buffer.from('hello')])
    client.socket.pause()
    expect(await firstLimit(binding)).toContain('was silent for 0.6 s')
  })

  it('finishes a handshake although its iterations take longer than the time limit', async () => {
    const binding = await bind({ handshakeMs: 500 })
    const busy = setInterval(() => block(100), 1)
    tracked({ close: () => clearInterval(busy) })
    await sendHello(binding, await dial(binding))
    expect(binding.limited).toEqual([])
  })

  it('sends its last frame although the event loop is blocked for all of the linger', async () => {
    const binding = await bind()
    const connection = await dial(binding)
    binding.send(await sendHello(binding, connection), Buffer.from('bye'))
    void binding.close(200)
    block(300)
    await connection.waitUntil(() => connection.closed > 0)
    expect(connection.frames.map(String)).toEqual(['bye'])
  })

  it('listens at localhost', async () => {
    const binding = await bindTo(zmqTransport(), 'tcp://localhost:0', { ...LIMITS, hardening })
    expect(tracked(binding).endpoint).toContain('tcp://127.0.0.1:')
  })

  it('ignores the routing id that a caller claims', async () => {
    const binding = await bind()
    for (const client of [1, 2].map(() => byHand(binding, { identity: Buffer.from('same') }))) {
      await client.open()
      client.send([Buffer.from('hello')])
    }
    await binding.waitUntil(() => binding.frames.length === 2)
    expect(binding.frames.map(({ from }) => from).toSorted()).toEqual(['1', '2'])
  })

  it.runIf(process.platform === 'linux')(
    'refuses an address at its limit, and no other',
    async () => {
      const binding = await bind()
      for (let count = 0; count < 4; count++) byHand(binding, {}, '127.0.0.2')
      expect(await firstLimit(binding)).toContain('127.0.0.2 has reached the limit of 3 connections')
      await sendHello(binding, await dial(binding))
    },
  )

  it('reads others while a connection is throttled, and that one afterwards', async () => {
    const binding = await bind()
    const [slow, other] = await Promise.all([dial(binding), dial(binding)])
    const id = await sendHello(binding, slow)
    const startMs = performance.now()
    // Half a second more than may come at once.
    binding.throttle(id, [Buffer.alloc(9 * MIB)])
    await sendHello(binding, other)
    await sendHello(binding, slow)
    expect(performance.now() - startMs).toBeGreaterThan(400)
  })

  it('closes a connection that reads none of its answers', async () => {
    const binding = await bind()
    const client = byHand(binding)
    await client.open()
    client.socket.pause()
    const answer = Buffer.alloc(10_000)
    binding.onFrame = ({ from }) => {
      for (let count = 0; count < 10_000; count++) binding.send(from, answer)
    }
    client.send([Buffer.from('hello')])
    expect(await firstLimit(binding)).toContain('was not reading the data sent to it')
  })

  it.each([
    ['ipc://@abstract', 'needs a file path'],
    ['ipc:///no/such/folder/node', 'does not exist: create it first'],
    ['tcp://no-such-interface:0', 'does not resolve to an address of this machine'],
  ])('says why it cannot listen at %s', async (endpoint, text) => {
    await expect(bindTo(zmqTransport(), endpoint, { ...LIMITS, hardening })).rejects.toThrow(text)
  })
})

it('a hardened connection closes where its listener sends a frame of too many parts', async () => {
  const transport = zmqTransport()
  const binding = tracked(await bindTo(transport, ANY_PORT))
  const connection = tracked(await dialTo(transport, binding.endpoint, { ...LIMITS, hardening }))
  const parts = Array.from({ length: 2_000 }, () => Buffer.alloc(0))
  binding.send(await sendHello(binding, connection), ...parts)
  await connection.waitUntil(() => connection.closed + connection.frames.length > 0)
  expect(connection.reason).toBe(`${binding.endpoint} sent a frame with too many parts or bytes`)
})

it('a hardened connection reads the last frame of a listener that it writes to in vain', async () => {
  const transport = zmqTransport()
  const binding = tracked(await bindTo(transport, ANY_PORT))
  const connection = tracked(await dialTo(transport, binding.endpoint, { ...LIMITS, hardening }))
  const id = await sendHello(binding, connection)
  // The relay finds these bytes first, and writes them after the listener has closed.
  connection.send(Buffer.alloc(MIB))
  block(50)
  binding.send(id, Buffer.from('bye'))
  void binding.close(1_000)
  block(200)
  await connection.waitUntil(() => connection.closed > 0)
  expect(connection.frames.map(String)).toEqual(['bye'])
})
