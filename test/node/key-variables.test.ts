/** Variables that ask for keys: a node uses them where it must, and otherwise names them. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { generateClusterSecret } from '../../src/common/keys/cluster-secret.ts'
import { systemEnvironment } from '../../src/common/runtime/system.ts'
import { createNode } from '../../src/node/create-node.ts'
import { memoryTransport } from '../../src/node/transports/memory/memory-transport.ts'

const SECRET = generateClusterSecret()
const [LOCAL, REMOTE] = ['tcp://127.0.0.1:7001', 'tcp://10.0.0.1:7001']
afterEach(() => void vi.unstubAllEnvs())

async function start(endpoint: string, options: object = {}, variables: object = {}) {
  for (const [name, value] of Object.entries({ RX_CLUSTER_SECRET: SECRET, ...variables })) {
    vi.stubEnv(name, value)
  }
  const warnings: string[] = []
  const node = await createNode({ endpoint }, 1, {
    environment: { ...systemEnvironment, warn: (message) => void warnings.push(message) },
    transport: memoryTransport({ microtask: queueMicrotask }),
    ...options,
  })
  onTestFinished(() => node.close())
  return { secrets: node.stats().secrets ?? [], warnings }
}

it.each([
  ['other machines can connect', REMOTE, {}],
  ['it admits nodes', LOCAL, { admit: () => 'add' }],
])('uses RX_CLUSTER_SECRET if %s', async (_, endpoint, options) => {
  const { secrets, warnings } = await start(endpoint, options)
  expect([secrets.length, warnings]).toEqual([1, []])
})

it.each([
  [LOCAL, {}, {}, /ignores RX_CLUSTER_SECRET: to turn keys on/],
  [LOCAL, {}, { RX_CLUSTER_SECRET: 'invalid' }, /ignores RX_CLUSTER_SECRET:/],
  [REMOTE, { insecure: true }, {}, /ignores RX_CLUSTER_SECRET:/],
  ['nats://one', { insecure: true }, {}, /nats:\/\/ takes no keys/],
  [LOCAL, {}, { RX_CLUSTER_SECRET: '', RX_CLUSTER_TLS_CA_FILE: 'a' }, /CA_FILE: .*tls:\/\//],
])('starts at %s without keys, and warns once (%#)', async (endpoint, options, variables, text) => {
  const warnings = [expect.stringMatching(text)]
  expect(await start(endpoint, options, variables)).toEqual({ secrets: [], warnings })
})

it('does not warn over inproc://, or of an empty variable', async () => {
  expect((await start('inproc://one')).warnings).toEqual([])
  expect((await start(LOCAL, {}, { RX_CLUSTER_SECRET: '' })).warnings).toEqual([])
})

it('prefers an option or a file to RX_CLUSTER_SECRET', async () => {
  const clusterSecret = generateClusterSecret()
  const file = join(tempFolder(), 'secret')
  writeFileSync(file, clusterSecret, { mode: 0o600 })
  const ofVariable = await start(REMOTE)
  const ofOption = await start(REMOTE, { clusterSecret })
  expect(ofOption).not.toEqual(ofVariable)
  expect(await start(REMOTE, {}, { RX_CLUSTER_SECRET_FILE: file })).toEqual(ofOption)
})

it.each([`"${SECRET}"`, btoa(SECRET)])('names an invalid variable (%#)', async (value) => {
  const { code, message } = await start(REMOTE, {}, { RX_CLUSTER_SECRET: value }).catch((e) => e)
  expect(code).toBe('CLUSTER_SECRET_INVALID')
  expect(message).toMatch(/^RX_CLUSTER_SECRET does not .* quotes .* base64/)
  expect(message).not.toContain(value.slice(10, 20))
})
