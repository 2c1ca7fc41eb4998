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
  [{ nats: { password: 'hunter2' } }, 'nats.password'],
  [{ nats: { passwordFile: 'a' } }, 'nats.user: expected'],
  [{ nats: { user: 'a', credsFile: 'b' } }, 'got both'],
  [{ nats: { token: 'hunter2' } }, 'nats.tokenFile'],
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
