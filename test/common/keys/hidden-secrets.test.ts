/** Secrets that were passed by mistake: no error shows a part of one, in any place or spelling. */
import { describe, expect, it } from 'vitest'
import { checkOptions } from '../../../src/common/model/check-arguments.ts'
import { checkPeers } from '../../../src/node/config/check-peers.ts'
import { createHash } from 'node:crypto'
import { createNode } from '../../../src/node/create-node.ts'
import { decodeConfig } from '../../../src/node/config/decode-config.ts'
import { formatKey } from '../../../src/common/keys/key-text.ts'
import { inspect } from 'node:util'
import { looksSecret } from '../../../src/common/base/secret-text.ts'
import { readConfig } from '../../../src/node/config/read-config.ts'
import { readSecrets } from '../../../src/common/keys/read-secrets.ts'

const NUMBERS = Array.from({ length: 27 }, (_, index) => index)
const bytesOf = (index: number): Buffer => createHash('sha256').update(`key ${index}`).digest()

/** The texts of secrets. */
const SECRETS: readonly [string, (index: number) => string][] = [
  ['the key of a node', (index) => formatKey(bytesOf(index))],
  ['the secret of a cluster', (index) => `rxcs1_${bytesOf(index).toString('base64url')}`],
  ['such a secret without its prefix', (index) => bytesOf(index).toString('base64url')],
]

/** What stands around a secret by mistake. */
const SPELLINGS: readonly ((secret: string) => string)[] = [
  (secret) => secret,
  (secret) => `"${secret}"`,
  (secret) => `'${secret}'`,
  (secret) => `${secret} # node 1`,
  (secret) => `KEY=${secret}`,
  (secret) => `./${secret}`,
  (secret) => `/run/secrets/${secret}`,
  (secret) => `tcp://${secret}`,
  (secret) => `${'a text in front of it '.repeat(2)}${secret}`,
]

/** Calls that refuse a text, and repeat what they can of it. */
const PLACES: readonly [string, (text: string) => unknown][] = [
  ['a file of a secret', (text) => readSecrets({ secretKeyFile: text }, {})],
  ['a variable', (text) => readSecrets({}, { RX_CLUSTER_SECRET_FILE: text })],
  ['the path of a config', (text) => readConfig(text)],
  ['the name of an option', (text) => checkOptions('createNode', { [text]: 1 }, {})],
  ['the value of an option', (text) => createNode({ peers: [] }, 1, { ttlMs: text } as never)],
  ['a pid', (text) => createNode({ endpoint: 'inproc://a' }, text as never)],
  ['a key of a config', (text) => decodeConfig({ peers: [], [text]: 1 })],
  ['an endpoint', (text) => decodeConfig({ endpoint: text, bind: text, ttlMs: text })],
  [
    'the endpoint of a peer',
    (text) => {
      const rules = { pid: 1, bind: 'inproc://a', members: new Map(), insecure: true }
      throw new Error(checkPeers(new Map([[2, { pid: 2, endpoint: text }]]), rules).join())
    },
  ],
]

describe.each(SECRETS)('%s', (_, secretOf) => {
  it.each(PLACES)('is not shown where it is passed as %s', async (_place, pass) => {
    for (const index of NUMBERS) {
      const secret = secretOf(index)
      const text = SPELLINGS[index % SPELLINGS.length]?.(secret) ?? secret
      const error: unknown = await Promise.resolve(text)
        .then(pass)
        .catch((caught: unknown) => caught)
      expect(error, text).toBeInstanceOf(Error)
      const shown = inspect(error, { depth: 5 })
      const parts = secret.match(/.{8}/g) ?? []
      expect(parts.filter((part) => shown.includes(part))).toEqual([])
    }
  })
})

it.each([
  '/srv/projects/orders/deployment/production/keys/node-1.key',
  '/var/lib/kubelet/pods/3f2a99c1-5b77-4e12-a4a8-0123456789ab/volumes/cluster.secret',
  '/opt/JaneDoe/Library/Caches/com.example.orders/Keys/node-1.key',
  'file:///srv/node_modules/@scope/package/examples/cluster.json',
  'tcp://orders-1.orders.production.svc.cluster.local:7000',
  'tcp://[2001:0db8:85a3:0000:0000:8a2e:0370:7334]:7000',
  'da39a3ee5e6b4b0d3255bfef95601890afd80709',
  'a text of several words that is longer than the key of a node, as messages are',
])('%s is shown', (text) => {
  expect(looksSecret(text)).toBe(false)
})
