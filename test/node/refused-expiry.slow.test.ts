/** What a node says when an envelope expires at a link that is not up, over real sockets. */
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { createNode } from '../../src/index.ts'
import { generateClusterSecret } from '../../src/common/keys/cluster-secret.ts'
import { formatKey } from '../../src/common/keys/key-text.ts'
import { generateKeyPair } from '../../src/common/keys/x25519.ts'
// @ts-ignore The harness is JavaScript without declarations.
import { freePortRange } from '../../tools/harness/port-range.js'

interface Side {
  readonly pids?: number[]
  /** The key pair that this side has for each pid. */
  readonly keys?: number[]
  readonly config?: object
  readonly options?: object
}

const pairs = Array.from({ length: 4 }, generateKeyPair)
const [clusterSecret, otherSecret] = [generateClusterSecret(), generateClusterSecret()]
const ADD = /Add this node to the peer's config/
const KEYS = /matching keys, secrets or certificates/

let port: number
beforeEach(async () => void (port = await freePortRange(4)))
afterEach(() => void vi.restoreAllMocks())

async function open(scheme: string, pid: number, { pids = [1, 2], keys, config, options }: Side) {
  const pairOf = (one: number) => keys && pairs[keys[one - 1]!]
  const peers = pids.map((one) => ({
    pid: one,
    endpoint: `${scheme}://127.0.0.1:${port + one}`,
    ...(keys && { publicKey: formatKey(pairOf(one)!.publicKey) }),
  }))
  const secret = keys && { secretKey: formatKey(pairOf(pid)!.secretKey) }
  const node = await createNode({ peers, closeTimeoutMs: 0, ...config }, pid, {
    ...secret,
    ...options,
  })
  onTestFinished(() => node.close())
  return node
}

/** Returns the warning of node 2 about an envelope for node 1. */
async function warningOf(scheme: string, receiver: Side | null, sender: Side, channel?: string) {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  if (receiver !== null) await open(scheme, 1, receiver)
  const node = await open(scheme, 2, { ...sender, config: { ...sender.config, ttlMs: 1_000 } })
  const { outbox } = channel === undefined ? node : node.channel(channel)
  await expect.poll(() => node.links.value.get(1)?.state, { timeout: 15_000 }).toMatch(/up|down/)
  outbox.next({ pid: 1, msg: 'hello' })
  const find = () => spy.mock.calls.map(([text]) => `${text}`).find((text) => /expired/.test(text))
  await expect.poll(find, { timeout: 15_000 }).toBeDefined()
  return find()
}

describe('an expiry at a refused link names the refusal and its fix', () => {
  const hardened = { hardened: true }
  const secret = { options: { clusterSecret } }
  it.each<[string, string, Side, Side, RegExp, RegExp, string?]>([
    ['a missing peer', 'tcp', { pids: [1] }, {}, /not-a-member/, ADD],
    ['a missing peer, on a channel', 'tcp', { pids: [1] }, {}, /not-a-member/, ADD, 'other'],
    ['a missing peer, over TLS', 'tls', { ...secret, pids: [1] }, secret, /not among/, ADD],
    ['another cluster', 'tcp', { config: { cluster: 'a' } }, {}, /wrong-cluster/, /cluster name/],
    ['a wrong own key', 'tcp', { keys: [1, 2] }, { keys: [1, 3] }, /refused the public key/, KEYS],
    ['a wrong key of the peer', 'tcp', { keys: [1, 2] }, { keys: [3, 2] }, /is down/, KEYS],
    [
      'a wrong key of a hardened peer',
      'tcp',
      { keys: [1, 2], config: hardened },
      { keys: [3, 2], config: hardened },
      /is down/,
      KEYS,
    ],
    ['no key', 'tcp', { keys: [1, 2] }, {}, /is down/, KEYS],
    ['a wrong secret', 'tls', secret, { options: { clusterSecret: otherSecret } }, /secret/, KEYS],
  ])('%s', async (_, scheme, receiver, sender, reason, fix, channel = undefined) => {
    const warning = await warningOf(scheme, receiver, sender, channel)
    expect(warning).toMatch(reason)
    expect(warning).toMatch(fix)
    expect(warning).not.toContain('ttlMs')
  })
})

it('an expiry at a peer that is not running names its address, and ttlMs', async () => {
  expect(await warningOf('tcp', null, {})).toMatch(/127\.0\.0\.1:\d+.*raise ttlMs/)
})

it('an expiry at a channel that the peer may yet open names it, and ttlMs', async () => {
  expect(await warningOf('tcp', {}, {}, 'other')).toMatch(/opened channel "other".*raise ttlMs/)
})
