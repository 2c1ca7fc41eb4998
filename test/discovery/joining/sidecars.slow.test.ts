/** `joinCluster` behind proxies that accept a connection while their process is not listening. */
import { once } from 'node:events'
import { type Socket, connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { expect, it, onTestFinished } from 'vitest'
import { freePortRange } from '../../../tools/harness/port-range.js'
import { systemEnvironment } from '../../../src/common/runtime/system.ts'
import { joinAsClient } from '../../../src/discovery/joining/join-cluster.ts'
import { type JoinOptions, health, joinCluster } from '../../../src/index.ts'
import { secretOf } from './deployment.ts'

const HOST = '127.0.0.1'
const WAITING = /is waiting to join .*a proxy behind which no process listens.* before it fails/

async function setUp(scheme: 'tcp' | 'tls') {
  const first = await freePortRange(4)
  const seeds = [0, 1].map((index) => `${scheme}://${HOST}:${first + 2 + index}`)
  const warnings: string[] = []
  const environment = { ...systemEnvironment, warn: (text: string) => void warnings.push(text) }
  for (const index of [0, 1]) {
    const forward = (outer: Socket) =>
      pipeline(outer, connect(first + index, HOST), outer, () => {})
    const proxy = createServer(forward).listen(first + 2 + index, HOST)
    onTestFinished(() => void proxy.close())
    await once(proxy, 'listening')
  }
  async function join(index: number, more: Partial<JoinOptions> = {}, open = joinCluster) {
    const place = { seeds, endpoint: seeds[index], host: HOST, port: first + index }
    const node = await open({
      cluster: 'shop',
      clusterSecret: secretOf(1),
      environment,
      ...place,
      ...more,
    })
    onTestFinished(() => node.close())
    return node
  }
  return { join, warnings, first }
}

it('a member waits for one that starts later, and says why', async () => {
  const { join, warnings } = await setUp('tls')
  const early = join(0)
  await expect.poll(() => warnings, { timeout: 20_000 }).toEqual([expect.stringMatching(WAITING)])
  const nodes = await Promise.all([early, join(1)])
  expect(nodes.map((node) => health(node).up)).toEqual([1, 1])
}, 60_000)

it('a member that meets only hang-ups fails in the end, and does not start alone', async () => {
  const { join, warnings } = await setUp('tls')
  const message = expect.stringContaining('a proxy behind which no process listens')
  await expect(join(0)).rejects.toMatchObject({ code: 'NOT_ADMITTED', message })
  expect(warnings).toEqual([expect.stringMatching(WAITING)])
}, 90_000)

type Parts = Awaited<ReturnType<typeof setUp>>

it.each<[string, 'tcp' | 'tls', (parts: Parts) => Promise<unknown>, string]>([
  ['a member over ZeroMQ', 'tcp', ({ join }) => join(0), 'a proxy'],
  [
    'a client',
    'tls',
    ({ join }) => join(0, { endpoint: undefined, portCount: 1 }, joinAsClient),
    'a proxy',
  ],
  [
    'a member with another secret',
    'tls',
    ({ join }) => join(1, { minPeers: 0, clusterSecret: secretOf(2) }).then(() => join(0)),
    'secret',
  ],
  [
    'a member with another secret, whose other seed hangs up,',
    'tls',
    async ({ join }) => {
      await join(1, { minPeers: 0, clusterSecret: secretOf(2) })
      await join(0, { endpoint: undefined, port: await freePortRange(1), portCount: 1 })
    },
    'secret',
  ],
])(
  '%s fails without that wait',
  async (_, scheme, act, cause) => {
    const parts = await setUp(scheme)
    const message = expect.stringContaining(cause)
    await expect(act(parts)).rejects.toMatchObject({ code: 'NOT_ADMITTED', message })
    expect(parts.warnings.filter((text) => WAITING.test(text))).toEqual([])
  },
  30_000,
)
