/** Whom the TLS transport refuses, and its limits. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type AddressInfo, connect as connectTcp } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ConnectionOptions, connect, createServer } from 'node:tls'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { BindOptions, ConnectOptions } from '../../../../src/common/ports/transport.ts'
import { zmqTransport } from '../../../../src/node/transports/zmq/zmq-transport.ts'
import { testAuthority } from '../certificates.ts'
import { keyedTransport } from '../keyed-transport.ts'
import { LIMITS, TestConnection, bindTo, dialMany, dialTo, sendHello } from '../recorded-ends.ts'

const [ca, otherCa] = await Promise.all([testAuthority([1, 2]), testAuthority([2])])
const [one, two] = await Promise.all([ca.transport(1), ca.transport(2)])
const ALPNProtocols = ['rx-cluster/1']
const FRAME = Buffer.from([0, 0, 0, 1, 42])
const pems = ({ certFile, keyFile }: typeof ca.tls) => ({
  cert: readFileSync(certFile),
  key: readFileSync(keyFile),
})
const valid = pems(ca.filesOf(2))
const INVALID: [string, ConnectionOptions][] = [
  ['an expired certificate', pems(await ca.issue('URI:urn:rx-cluster:default:2', { days: 0 }))],
  ['an untrusted CA', pems(otherCa.filesOf(2))],
  ['does not match any node in this cluster', pems(await ca.issue('URI:urn:rx-cluster:other:2'))],
  ['does not speak rx-cluster/1', { ...valid, ALPNProtocols: undefined }],
  ['failed the TLS 1.3 handshake', { ...valid, maxVersion: 'TLSv1.2' }],
]

async function listen(options: Partial<BindOptions> = {}, transport = one) {
  const hardening = { maxConnectionsPerAddress: 64 }
  const binding = await bindTo(transport, 'tls://127.0.0.1:0', { ...LIMITS, hardening, ...options })
  onTestFinished(() => binding.close())
  const address = { host: '127.0.0.1', port: Number(new URL(binding.endpoint).port) }
  const call = (own: ConnectionOptions = valid) => {
    const socket = connect({ ...address, ALPNProtocols, rejectUnauthorized: false, ...own })
    onTestFinished(() => void socket.destroy())
    return socket.on('error', () => undefined)
  }
  const limited = () =>
    binding.waitUntil(() => binding.limited.length > 0).then(() => binding.limited[0])
  return { binding, address, call, limited }
}

async function refusal(endpoint: string, options: Partial<ConnectOptions> = {}, transport = two) {
  const connection = new TestConnection(transport, endpoint, { ...LIMITS, ...options })
  await connection.waitUntil(() => connection.opened + connection.closed > 0)
  expect(connection.opened).toBe(0)
  return connection.reason
}

describe('a listener', () => {
  it.each([...INVALID, ['no certificate', {}]])(
    'takes no frame, and names the cause: %s',
    async (cause, own) => {
      const { binding, call, limited } = await listen()
      call(own).resume().write(FRAME)
      expect(await limited()).toContain(cause)
      expect(binding.frames).toEqual([])
    },
  )

  it('tells a caller why it is refused', async () => {
    const { binding } = await listen({ admitsPid: (pid) => pid !== 2 })
    expect(await refusal(binding.endpoint)).toContain('node 2, which is not among the peers')
  })

  it('recognizes a ZeroMQ caller', async () => {
    const { binding, limited } = await listen()
    const reason = await refusal(binding.endpoint.replace('tls', 'tcp'), {}, zmqTransport())
    expect(reason).toContain('tls://')
    expect(await limited()).toContain('ZeroMQ')
  })

  it('resumes no session', async () => {
    const { call, limited } = await listen()
    const [session] = await once(call().resume(), 'session')
    call({ session }).resume()
    expect(await limited()).toContain('no certificate')
  })

  it('limits the connections of an address', async () => {
    const { binding, limited } = await listen({ hardening: { maxConnectionsPerAddress: 2 } })
    await dialMany(two, binding, 2)
    expect(await refusal(binding.endpoint)).toContain('too many connections')
    expect(await limited()).toContain('has reached the limit of 2 connections')
  })

  it('limits the time of a handshake', async () => {
    const { address, limited } = await listen({}, await ca.transport(1, { handshakeMs: 60 }))
    await once(connectTcp(address).resume(), 'close')
    expect(await limited()).toContain('sent no frame within')
  })

  it('lets TCP health checks come and go', async () => {
    const { binding, address } = await listen()
    await Promise.all(
      Array.from({ length: 20 }, () => once(connectTcp(address).resume().end(), 'close')),
    )
    await dialMany(two, binding, 1)
    expect(binding.limited).toEqual([])
  })

  it('refuses a large first frame by its header', async () => {
    const { call, limited } = await listen()
    call().write(Buffer.from([0, 1, 0, 1]))
    expect(await limited()).toContain('too many parts or bytes')
  })

  it('drops a caller that does not read', async () => {
    const { binding, call, limited } = await listen()
    call().write(FRAME)
    await binding.waitUntil(() => binding.frames.length === 1)
    const answer = new Uint8Array(2 ** 20)
    for (let count = 0; count < 100 && binding.limited.length === 0; count++) {
      binding.send(binding.frames[0]!.from, answer)
      await sleep(1)
    }
    expect(await limited()).toContain('is not reading')
  })

  it('drops a silent caller, but not an idle one', async () => {
    const transport = await ca.transport(1, { silenceMs: 180 })
    const { binding, call, limited } = await listen({}, transport)
    const idle = await dialTo(transport, binding.endpoint)
    await sendHello(binding, idle)
    call().write(FRAME)
    expect(await limited()).toContain('was silent')
    await sendHello(binding, idle)
  })
})

describe('a caller', () => {
  it.each(INVALID)('does not open, and names the cause: %s', async (cause, own) => {
    const server = createServer({ ALPNProtocols, ...own } as object, (socket) =>
      socket
        .on('error', () => undefined)
        .resume()
        .write(Buffer.alloc(4)),
    )
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close())
    expect(await refusal(`tls://localhost:${(server.address() as AddressInfo).port}`)).toContain(
      cause,
    )
  })

  it('reports progress when a listener accepts the connection', async () => {
    const connection = await dialTo(two, (await listen()).binding.endpoint)
    onTestFinished(() => connection.close())
    expect(connection.progressed).toBe(1)
  })

  it("refuses another pid's certificate", async () => {
    const { binding } = await listen()
    expect(await refusal(binding.endpoint, { to: 3 })).toContain('of node 1, not of node 3')
  })

  it('recognizes a ZeroMQ listener', async () => {
    const binding = await bindTo(zmqTransport(), 'tcp://127.0.0.1:0')
    onTestFinished(() => binding.close())
    expect(await refusal(binding.endpoint.replace('tcp', 'tls'))).toContain('ZeroMQ')
  })

  it('ignores neither keys nor the scheme', async () => {
    const { endpoint } = (await listen()).binding
    expect(await refusal(endpoint, {}, keyedTransport(two))).toContain('cannot use ZeroMQ keys')
    expect(await refusal(endpoint, {}, zmqTransport())).toContain('does not support this scheme')
  })
})
