/** The setting `nats`. Nothing here connects. */
import { inspect } from 'node:util'
import { expect, it } from 'vitest'
import { decodeConfig } from '../../../../src/node/config/decode-config.ts'
import { natsAccessOf, requireServers } from '../../../../src/node/config/nats-settings.ts'

function access(json: object, variables = {}) {
  const found = natsAccessOf(
    { ...decodeConfig({ endpoint: 'nats://a', ...json }), pid: 7 },
    variables,
  )
  requireServers(found)
  return found
}

it.each([
  [{}, 'nats.servers: expected NATS servers'],
  [{ endpoint: 'nats://localhost:4222' }, 'servers belong in nats.servers'],
  [{ endpoint: 'nats://a.>' }, 'expected a name'],
  [{ endpoint: 'nats://me:hunter2@a' }, 'a URL with credentials'],
  [{ bind: 'nats://b' }, "bind: expected the same address as the node's endpoint"],
  [{ endpoint: 'inproc://a', nats: {} }, 'expected nats:// endpoints'],
  [{ nats: 'nats://me:hunter2@a' }, 'nats: expected an object'],
  [{ nats: { servers: ['nats://me:hunter2@a'] } }, 'without a user or password'],
  [{ nats: { servers: ['a:99999'] } }, 'nats.servers: expected a list'],
  [{ nats: { servers: ['a', 'wss://me:hunter2@b'] } }, 'natsTransport(await wsconnect'],
  [{ nats: { password: 'hunter2' } }, 'nats.password'],
  [{ nats: { servers: 'localhost:4222' } }, 'such as ["tls://nats-1:4222"]'],
  [{ nats: { pass: 'hunter2' } }, 'nats.passwordFile or RX_CLUSTER_NATS_PASSWORD'],
  [{ nats: { passwordFile: 'a' } }, 'nats.user: expected'],
  [{ nats: { user: 'a', credsFile: 'b' } }, 'got both'],
  [{ nats: { token: 'hunter2' } }, 'nats.tokenFile or RX_CLUSTER_NATS_TOKEN'],
  [{ nats: { user: 'a', tokenFile: 'b' } }, 'a token or user, got both'],
  [{ nats: { certFile: 'a' } }, 'certFile and keyFile'],
  [{ nats: { servers: ['localhost', 'nats.invalid'] } }, 'nats.invalid would be used without TLS'],
])('refuses %j, and repeats no password', async (json, message) => {
  const error = await Promise.resolve(json)
    .then(access)
    .catch((thrown) => thrown)
  expect(error.message).toContain(message)
  expect(inspect(error)).not.toContain('hunter2')
})

it('allows a remote server with TLS or insecure, and prefers the environment', () => {
  const nats = { servers: ['nats.invalid'], user: 'u{pid}' }
  expect(access({ nats, insecure: true }).user).toBe('u7')
  const variables = {
    RX_CLUSTER_NATS_SERVERS: 'tls://a.invalid, tls://b.invalid',
    RX_CLUSTER_NATS_PASSWORD_FILE: '/p{ordinal}',
  }
  expect(access({ nats }, variables)).toMatchObject({
    servers: ['tls://a.invalid', 'tls://b.invalid'],
    passwordFile: '/p6',
  })
})

it.each(['tls://a:1/,tls://b/', 'tls://a:1,tls://b,', 'tls://a:1 tls://b', ' tls://a:1 ,\ttls://b\r\n'])(
  'reads the servers %j',
  (text) => {
    expect(access({}, { RX_CLUSTER_NATS_SERVERS: text }).servers).toEqual(['tls://a:1', 'tls://b'])
  },
)

it.each([
  ['tls://a,tls://me:hunter2@b', /entry 2 .* RX_CLUSTER_NATS_PASSWORD/],
  ['tls://a;tls://b', /entry 1 .* a list such as/],
  [' , ', /entry 1 .* a list such as/],
])('names the wrong entry of the servers %j by its position', (text, message) => {
  const read = () => access({}, { RX_CLUSTER_NATS_SERVERS: text })
  expect(read).toThrow(message)
  expect(read).not.toThrow('hunter2')
})

it('says how to use a WebSocket that the environment names', () => {
  expect(() => access({}, { RX_CLUSTER_NATS_SERVERS: 'ws://a:8080' })).toThrow('wsconnect')
})
