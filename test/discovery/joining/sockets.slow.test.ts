/** `joinCluster` over ZeroMQ, on ranges of ports that are free. */
import { internalsOf } from '../../../src/node/node-internals.ts'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import { networkInterfaces } from 'node:os'
import { join as joinPath } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Observable, firstValueFrom, of } from 'rxjs'
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { freePortRange } from '../../../tools/harness/port-range.js'
import { openClient } from '../../../src/cli/open-client.ts'
import { ClusterWatch } from '../../../src/dashboard/server/cluster-watch.ts'
import { serveDashboard } from '../../../src/dashboard.ts'
import { type JoinOptions, health, joinCluster, onOneNode } from '../../../src/index.ts'
import { joinSettings } from '../../../src/discovery/joining/join-options.ts'
import { memberConfig, openMember } from '../../../src/discovery/joining/open-member.ts'
import { loadTransport } from '../../../src/node/create-node.ts'
import { systemEnvironment } from '../../../src/common/runtime/system.ts'
import { directory } from '../../cli/command.ts'
import { secretOf } from './deployment.ts'

const PATIENT = { timeout: 30_000 }
const clusterSecret = secretOf(1)
let port: number
let warnings: string[]

beforeEach(async () => {
  port = await freePortRange(64)
  warnings = []
})
afterEach(() => void vi.unstubAllEnvs())

async function join(options: Partial<JoinOptions> = {}) {
  const environment = { ...systemEnvironment, warn: (text: string) => void warnings.push(text) }
  const count = options.endpoint === undefined ? { portCount: 4 } : {}
  const node = await joinCluster({ cluster: 'chat', port, ...count, environment, ...options })
  onTestFinished(() => node.close())
  return node
}

it('joins the processes of this host without a secret, and says so', async () => {
  const nodes = await Promise.all([
    join(),
    join({ dns: '', seeds: [''] }),
    join({ host: '127.0.0.1' }),
  ])
  await Promise.all(nodes.map((node) => firstValueFrom(node.ready({ count: 2 }))))
  expect(nodes.map(({ pid }) => pid - port).sort()).toEqual([0, 1, 2])
  expect(warnings).toEqual(
    Array(2).fill(expect.stringContaining('joined "chat" on this host only')),
  )
})

it.each([
  [{ cluster: 'other' }, 'is in cluster "other", not "chat"'],
  [{ clusterSecret }, /requires keys|a different secret/],
])('names a neighbour that turns it away: %o', async (other, reason) => {
  await join({ host: '127.0.0.1', ...other })
  expect(health(await join({ host: '127.0.0.1' })).peers).toBe(0)
  expect(warnings).toEqual([expect.stringMatching(reason)])
})

it.each([
  ['ZeroMQ', {}],
  ['hardened ZeroMQ', { clusterSecret, hardened: true }],
  ['TLS', { clusterSecret, scheme: 'tls' }],
] as const)('learns from the system that a port is closed, on %s', async (_, options) => {
  const node = await join({ host: '127.0.0.1', portCount: 1, ...options })
  const endpoint = `${'scheme' in options ? 'tls' : 'tcp'}://127.0.0.1:${port + 1}`
  const failure = firstValueFrom(internalsOf(node).ask(endpoint, { endpoint, profile: '{}' }))
  const cause = { code: 'ECONNREFUSED', syscall: 'connect' }
  await expect(failure).rejects.toMatchObject({ cause })
})

it('takes the secret from either variable, and needs one between machines', async () => {
  const resolver = { srv: () => of([]), addresses: () => of(['127.0.0.1']) }
  const remote = { dns: 'chat.test', resolver }
  await expect(join(remote)).rejects.toMatchObject({
    code: 'KEYS_MISSING',
    message: expect.stringContaining('RX_CLUSTER_SECRET'),
  })
  vi.stubEnv('RX_CLUSTER_SECRET', `${clusterSecret}\n`)
  await join(remote)
  await using files = await directory()
  await writeFile(joinPath(files.path, 'secret'), clusterSecret, { mode: 0o600 })
  vi.stubEnv('RX_CLUSTER_SECRET_FILE', joinPath(files.path, 'secret'))
  await expect(join(remote)).rejects.toMatchObject({ code: 'KEYS_CONFLICT' })
  vi.stubEnv('RX_CLUSTER_SECRET', '')
  expect(health(await join(remote)).up).toBe(1)
  const wrong = { seeds: [`tcp://127.0.0.1:${port}`], clusterSecret: secretOf(2) }
  await expect(join(wrong)).rejects.toMatchObject({ code: 'NOT_ADMITTED' })
})

it('does not dial an address beyond this host without a secret, whoever names it', async () => {
  const node = await join({ host: '127.0.0.1' })
  // The name is reserved, and never resolves.
  await expect(firstValueFrom(internalsOf(node).ask('tcp://outside.invalid:7200', { endpoint: '', profile: '' }))).rejects.toThrow(
    'it is not local, and this node has no secret',
  )
})

it('with seeds, asks for a better address only until a member on another host has called', async () => {
  const options = { cluster: 'chat', seeds: [`tls://127.0.0.7:${port}`], port, portCount: 1 }
  const settings = joinSettings({ ...options, environment: { ...systemEnvironment, warn() {} } })
  let host = '127.0.0.6'
  const plan = { settings, host: '127.0.0.5', clusterSecret, isClient: false, locate: async () => host }
  const node = await firstValueFrom(openMember(plan, (await loadTransport(memberConfig(plan), {})).transport))
  onTestFinished(() => node.close())
  const moved = `tls://127.0.0.6:${port}`
  await expect.poll(() => firstValueFrom(node.bound()), PATIENT).toBe(moved)
  await join({ ...options, host: '127.0.0.7', clusterSecret, minPeers: 1 })
  await firstValueFrom(node.ready({ count: 1 }))
  host = '127.0.0.8'
  // A round comes within 5 s.
  await sleep(6_000)
  expect(await firstValueFrom(node.bound())).toBe(moved)
}, 60_000)

it.each(['tcp', 'tls'] as const)('moves to the address that DNS lists later, and keeps its pid (%s)', async (scheme) => {
  const [guessed, listed, other] = ['127.0.0.5', '127.0.0.6', '127.0.0.7']
  let records: string[] = []
  const resolver = { srv: () => of([]), addresses: () => of(records) }
  const options = { cluster: 'chat', dns: 'chat.test', port, portCount: 4, scheme, resolver, hardened: true }
  const settings = joinSettings({ ...options, environment: { ...systemEnvironment, warn() {} } })
  const plan = { settings, host: guessed, clusterSecret, isClient: false, locate: async () => listed }
  const node = await firstValueFrom(openMember(plan, (await loadTransport(memberConfig(plan), {})).transport))
  onTestFinished(() => node.close())
  const { pid } = node
  const neighbour = await join({ ...options, host: guessed, clusterSecret })
  await using taken = createServer((socket) => socket.destroy()).listen(port, listed)
  await once(taken, 'listening')
  records = [listed, other]
  const endpoint = `${scheme}://${listed}:${port + 1}`
  await expect.poll(() => firstValueFrom(node.bound()), PATIENT).toBe(endpoint)
  const later = await join({ ...options, host: other, clusterSecret, minPeers: 2 })
  for (const peer of [later, neighbour]) {
    await expect.poll(() => peer.peers.value.get(pid)?.endpoint, PATIENT).toBe(endpoint)
    await firstValueFrom(peer.ready())
  }
  await expect(once(connect(port, guessed), 'connect')).rejects.toMatchObject({ code: 'ECONNREFUSED' })
})

it('rolls from ZeroMQ to TLS on another port, as two clusters in between', async () => {
  const records: string[] = []
  const resolver = { srv: () => of([]), addresses: () => of(records) }
  let jobs = 0
  const start = async (last: number, options: Partial<JoinOptions> = {}) => {
    const host = `127.0.0.${last}`
    records.push(host)
    const node = await join({ dns: 'chat.test', resolver, host, clusterSecret, ...options })
    onOneNode(node, 'job', () => new Observable(() => (jobs++, () => jobs--))).subscribe()
    return node
  }
  const tls = { scheme: 'tls', port: port + 4 } as const
  const old = [await start(2), await start(3)]
  const next = [await start(4, tls), await start(5, tls)]
  await expect.poll(() => jobs, PATIENT).toBe(2)
  expect([...old, ...next].map((node) => health(node).up)).toEqual([1, 1, 1, 1])
  for (const node of old) await node.close()
  expect([jobs, warnings.filter((text) => !text.includes('is running alone'))]).toEqual([1, []])
})

it('joins over IPv6', async ({ skip }) => {
  skip(
    !Object.values(networkInterfaces())
      .flat()
      .some((one) => one?.address === '::1'),
    'the loopback interface has no IPv6 address',
  )
  const options = { seeds: [`tcp://[::1]:${port}`], clusterSecret, hardened: true }
  const [first, second] = [await join(options), await join(options)]
  expect(second.peers.value.get(first.pid)?.endpoint).toBe(options.seeds[0])
  expect(health(second).up).toBe(1)
})

it('joins behind port mappings', async () => {
  const endpoints = [10, 11].map((offset) => `tcp://127.0.0.1:${port + offset}`)
  const nodes = []
  for (const [index, endpoint] of endpoints.entries()) {
    const mapping = createServer((outer) => {
      const inner = connect(port + index, '127.0.0.1')
      for (const socket of [outer, inner])
        socket.on('error', () => (outer.destroy(), inner.destroy()))
      outer.pipe(inner).pipe(outer)
    }).unref()
    await once(mapping.listen(port + 10 + index, '127.0.0.1'), 'listening')
    onTestFinished(() => void mapping.close())
    nodes.push(
      await join({
        seeds: endpoints,
        endpoint,
        host: '127.0.0.1',
        port: port + index,
        clusterSecret,
      }),
    )
  }
  expect([...nodes[1]!.peers.value.values()]).toEqual([
    { pid: nodes[0]!.pid, endpoint: endpoints[0] },
  ])
  expect(health(nodes[1]!).up).toBe(1)
})

it.each([
  [{ cluster: undefined }, /cluster: expected a string/],
  [{ seeds: 'tcp://10.0.0.1:7200' }, /seeds: expected an array/],
  [{ dns: 'chat:7200' }, /dns: expected a host name/],
  [{ pid: 1_000 }, /pid: expected an integer from 0 to 999/],
  [{ host: '0.0.0.0', clusterSecret }, /host: expected an IP address/],
  [{ connect: 'lazy' }, /connect/],
  [{ endpoint: 'tcp://10.0.0.1:7200', portCount: 2 }, /portCount/],
])('refuses %o', async (options, message) => {
  await expect(join(options as JoinOptions)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringMatching(message),
  })
})

it('lets the dashboard follow the members as they come and go', async () => {
  await expect(openClient(`join:chat:${port}`, {})).rejects.toThrow(
    /cannot reach the cluster "chat"/,
  )
  await expect(openClient('join:', {})).rejects.toThrow(/expected join:<cluster>/)
  const member = async () => {
    const node = await join()
    serveDashboard(node).subscribe()
    return node
  }
  const first = await member()
  await expect(openClient(`join:shop:${port}`, {})).rejects.toThrow(/is in cluster "chat", not "shop"/)
  await using client = await openClient(`join:chat@127.0.0.1:${port}`, {})
  const watch = new ClusterWatch(client)
  const running = watch.run().subscribe()
  const shown = () => watch.view(0).nodes.map(({ pid, state }) => [pid, state])
  const second = await member()
  await expect.poll(shown, PATIENT).toEqual([first, second].map(({ pid }) => [pid, 'up']))
  expect(health(first).peers).toBe(1)
  await first.close()
  await expect.poll(shown, PATIENT).toEqual([[second.pid, 'up']])
  running.unsubscribe()
})
