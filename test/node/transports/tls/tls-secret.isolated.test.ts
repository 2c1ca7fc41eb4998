/** Whom the TLS transport refuses if it has a cluster secret. */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import {
  type AddressInfo,
  type Server,
  connect as connectTcp,
  createServer as createTcpServer,
} from 'node:net'
import { type ConnectionOptions, connect, createServer } from 'node:tls'
import { describe, expect, it, onTestFinished } from 'vitest'
import { directionOf, identityOf, preSharedKeys } from '../../../../src/common/keys/pre-shared-keys.ts'
import type { BindOptions, ConnectOptions } from '../../../../src/common/ports/transport.ts'
import { secretAuthenticator } from '../../../../src/node/transports/tls/secret-authenticator.ts'
import { tlsSecretTransport } from '../../../../src/node/transports/tls/tls-transport.ts'
import { testAuthority } from '../certificates.ts'
import { LIMITS, TestConnection, bindTo, dialMany } from '../recorded-ends.ts'

const secret = randomBytes(32)
const keyOf = preSharedKeys(secret, 'orders')
const [one, two] = [tlsSecretTransport(keyOf, 1), tlsSecretTransport(keyOf, 2)]
const ca = await testAuthority([1, 2])
const pems = {
  cert: readFileSync(ca.filesOf(1).certFile),
  key: readFileSync(ca.filesOf(1).keyFile),
}
const ALPNProtocols = ['rx-cluster/1']
const FRAME = Buffer.from([0, 0, 0, 1, 42])
const ACCEPTED = Buffer.from([0, 0, 0, 0])
const offer = (identity: string, psk = keyOf({ from: 2, to: 1 })): ConnectionOptions => ({
  pskCallback: () => ({ identity, psk }),
})
const valid = offer('rx-cluster/1/psk 2 1')

async function listen(options: Partial<BindOptions> = {}, transport = one) {
  const hardening = { maxConnectionsPerAddress: 64 }
  const binding = await bindTo(transport, 'tls://127.0.0.1:0', { ...LIMITS, hardening, ...options })
  onTestFinished(() => binding.close())
  const address = { host: '127.0.0.1', port: Number(new URL(binding.endpoint).port) }
  const call = (own = valid) => {
    const socket = connect({ ...address, ALPNProtocols, rejectUnauthorized: false, ...own })
    onTestFinished(() => void socket.destroy())
    return socket.on('error', () => undefined).resume()
  }
  const limited = () =>
    binding.waitUntil(() => binding.limited.length > 0).then(() => binding.limited[0])
  return { binding, address, call, limited }
}

async function serve(server: Server) {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return (server.address() as AddressInfo).port
}

async function refusal(endpoint: string, transport = two, options: Partial<ConnectOptions> = {}) {
  const connection = new TestConnection(transport, endpoint, { ...LIMITS, to: 1, ...options })
  await connection.waitUntil(() => connection.opened + connection.closed > 0)
  expect(connection.opened).toBe(0)
  return connection.reason
}

/** The extensions of the ClientHello or ServerHello that begins a stream (RFC 8446, section 4.1). */
function extensionsOf(bytes: Buffer) {
  let at = 44 + bytes[43]!
  at += bytes[5] === 1 ? 2 + bytes.readUInt16BE(at) + 2 : 3
  const end = at + 2 + bytes.readUInt16BE(at)
  const extensions = new Map<number, Buffer>()
  for (at += 2; at < end; at += 4 + bytes.readUInt16BE(at + 2)) {
    extensions.set(
      bytes.readUInt16BE(at),
      bytes.subarray(at + 4, at + 4 + bytes.readUInt16BE(at + 2)),
    )
  }
  return extensions
}

describe('the keys', () => {
  it('are those of the wire protocol', () => {
    const key = preSharedKeys(Buffer.alloc(32), 'orders')({ from: 2, to: 1 })
    expect(Buffer.from(key).toString('hex')).toBe(
      '8e0f0e95e42d633e17cbf646abbd9a6a3eee8bb08f1ff67b64792382cae4eabd',
    )
  })

  it('differ by pair and by direction', () => {
    const directions = [1, 2, 12].flatMap((from) =>
      [1, 2, 12, undefined].map((to) => ({ from, to })),
    )
    expect(new Set(directions.map((direction) => keyOf(direction).join())).size).toBe(12)
    expect(directions.map(identityOf).map(directionOf)).toEqual(directions)
  })

  it('are combined with a fresh key exchange', async () => {
    const { binding, address } = await listen()
    const streams: { up: Buffer[]; down: Buffer[] }[] = []
    const relay = createTcpServer((near) => {
      const far = connectTcp(address).on('error', () => undefined)
      const stream = { up: [] as Buffer[], down: [] as Buffer[] }
      streams.push(stream)
      near
        .on('error', () => undefined)
        .on('data', (chunk: Buffer) => stream.up.push(chunk))
        .pipe(far)
      far.on('data', (chunk: Buffer) => stream.down.push(chunk)).pipe(near)
    })
    const endpoint = `tls://127.0.0.1:${await serve(relay)}`
    const connections = [1, 2].map(() => new TestConnection(two, endpoint, LIMITS))
    for (const each of connections) await each.waitUntil(() => each.opened > 0)
    const [PRE_SHARED_KEY, EXCHANGE_MODES, KEY_SHARE, PSK_DHE_KE] = [41, 45, 51, 1]
    const shares = streams.map(({ up, down }) => {
      expect([...extensionsOf(Buffer.concat(up)).get(EXCHANGE_MODES)!]).toEqual([1, PSK_DHE_KE])
      const answer = extensionsOf(Buffer.concat(down))
      expect(answer.has(PRE_SHARED_KEY)).toBe(true)
      expect(answer.get(KEY_SHARE)!.length).toBeGreaterThan(32)
      return answer.get(KEY_SHARE)!.toString('hex')
    })
    expect(new Set(shares).size).toBe(2)
    expect(binding.limited).toEqual([])
  })
})

describe('a caller', () => {
  it('sends nothing to a listener that ignores the key and accepts it', async () => {
    const received: Buffer[] = []
    const impostor = createServer({ ...pems, ALPNProtocols }, (socket) => {
      socket.on('error', () => undefined).on('data', (chunk: Buffer) => received.push(chunk))
      socket.write(ACCEPTED)
    })
    const ended = once(impostor, 'connection').then(
      ([raw]) => new Promise((end) => raw.on('close', end)),
    )
    const endpoint = `tls://127.0.0.1:${await serve(impostor)}`
    const reason = await new Promise((closed) => {
      const connection = two.connect(
        endpoint,
        { ...LIMITS, to: 1 },
        {
          opened: () => (connection.send([FRAME]), connection.close(1_000)),
          frame: () => undefined,
          closed,
        },
      )
    })
    await ended
    expect(received).toEqual([])
    expect(reason).toContain('presented a certificate instead of using the cluster secret')
  })

  it('refuses that listener even if its certificate is trusted', async () => {
    const port = await serve(createServer({ ...pems, ALPNProtocols }))
    const authenticator = secretAuthenticator(keyOf, 2)
    const { secureContext: _, ...options } = authenticator.dialOptions(LIMITS)
    const trust = { ca: readFileSync(ca.tls.caFile), checkServerIdentity: () => undefined }
    const socket = connect({ host: '127.0.0.1', port, ...options, ...trust })
    onTestFinished(() => void socket.destroy())
    await once(socket, 'secureConnect')
    expect(socket.authorized).toBe(true)
    expect(authenticator.checkListener(socket, LIMITS)).toContain('presented a certificate')
  })

  it.each([2, 3])('is not rerouted to node %i', async (pid) => {
    const { binding } = await listen({ self: { cluster: 'orders', pid } })
    expect(await refusal(binding.endpoint)).toContain(`dialled node 1, but node ${pid} listens`)
  })
})

describe('both ends name the cause', () => {
  it.each([
    ['secret', preSharedKeys(randomBytes(32), 'orders')],
    ['cluster name', preSharedKeys(secret, 'other')],
  ])('of another %s', async (_, keys) => {
    const { binding, limited } = await listen()
    const cause = 'a different cluster secret or cluster name'
    expect(await refusal(binding.endpoint, tlsSecretTransport(keys, 2))).toContain(cause)
    expect(await limited()).toContain(cause)
  })

  it('if the caller has certificates', async () => {
    const { binding, limited } = await listen()
    expect(await refusal(binding.endpoint, await ca.transport(2))).toContain('a cluster secret')
    expect(await limited()).toContain('may be using certificates')
  })

  it('if the listener has certificates', async () => {
    const { binding, limited } = await listen({}, await ca.transport(1))
    expect(await refusal(binding.endpoint)).toContain('presented a certificate')
    expect(await limited()).toContain('may be using a cluster secret')
  })

  it('if the caller is not a peer', async () => {
    const { binding, limited } = await listen({ admitsPid: (pid) => pid !== 2 })
    expect(await refusal(binding.endpoint)).toContain('node 2, which is not among the peers')
    expect(await limited()).toContain('not among the peers')
  })
})

describe('a listener', () => {
  it.each<[string, ConnectionOptions]>([
    ['the key of another pid', offer('rx-cluster/1/psk 3 1')],
    ['the key of the other direction', offer('rx-cluster/1/psk 2 1', keyOf({ from: 1, to: 2 }))],
    ['a second spelling of its pid', offer('rx-cluster/1/psk 02 1')],
    ['a pid out of range', offer(`rx-cluster/1/psk ${'9'.repeat(100)} 1`)],
    ['no key', {}],
    ['a certificate', pems],
    ['TLS 1.2', { ...valid, maxVersion: 'TLSv1.2', ciphers: 'PSK' }],
    ['only a SHA-384 suite', { ...valid, ciphers: 'TLS_AES_256_GCM_SHA384' }],
    ['no ALPN', { ...valid, ALPNProtocols: undefined }],
  ])('takes no frame from a caller with %s', async (_, own) => {
    const { binding, call, limited } = await listen()
    call(own).write(FRAME)
    expect(await limited()).toMatch(/failed the TLS 1.3 handshake|ALPN/)
    expect(binding.frames).toEqual([])
  })

  it('takes frames from a caller that prefers SHA-384, or has to retry its key share', async () => {
    const { binding, call } = await listen()
    call().write(FRAME)
    call({ ...valid, ecdhCurve: 'ffdhe8192:X25519' }).write(FRAME)
    await binding.waitUntil(() => binding.frames.length === 2)
    expect(binding.limited).toEqual([])
  })

  it('does not tell an outsider which pids exist', async () => {
    const { binding } = await listen({ admitsPid: (pid) => pid === 2 })
    const outsider = (pid: number) => tlsSecretTransport(preSharedKeys(randomBytes(32), ''), pid)
    const reason = await refusal(binding.endpoint, outsider(2))
    expect(await refusal(binding.endpoint, outsider(7), { to: 8 })).toBe(reason)
  })

  it('resumes no session', async () => {
    const { binding, call, limited } = await listen()
    const [session] = await once(call(), 'session')
    call({ session }).write(FRAME)
    expect(await limited()).toContain('does not offer a key')
    expect(binding.frames).toEqual([])
  })

  it('limits the connections of an address', async () => {
    const { binding } = await listen({ hardening: { maxConnectionsPerAddress: 2 } })
    await dialMany(two, binding, 2)
    expect(await refusal(binding.endpoint)).toContain('too many connections')
  })

  it('limits the time of a handshake', async () => {
    const { address, limited } = await listen({}, tlsSecretTransport(keyOf, 1, { handshakeMs: 60 }))
    await once(connectTcp(address).resume(), 'close')
    expect(await limited()).toContain('sent no frame within')
  })

  it('refuses a large first frame by its header', async () => {
    const { call, limited } = await listen()
    call().write(Buffer.from([0, 1, 0, 1]))
    expect(await limited()).toContain('too many parts or bytes')
  })
})
