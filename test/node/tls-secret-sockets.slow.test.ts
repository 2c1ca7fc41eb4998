/** Nodes over TLS with a cluster secret: configs, discovery, joining and the commands. */
import { readFile, stat } from 'node:fs/promises'
import { join as joinPath } from 'node:path'
import { firstValueFrom, of } from 'rxjs'
import { inspect } from 'node:util'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { type JoinOptions, type NodeOptions, createNode, health, joinCluster } from 'rx-cluster'
import { dns, seeds } from 'rx-cluster/discovery'
import { initCommand } from '../../src/cli/init.ts'
import { openClient } from '../../src/cli/open-client.ts'
import { decodeConfig } from '../../src/node/config/decode-config.ts'
import { nodeConfig } from '../../src/node/config/node-config.ts'
import { generateClusterSecret, parseClusterSecret } from '../../src/common/keys/cluster-secret.ts'
import { preSharedKeys } from '../../src/common/keys/pre-shared-keys.ts'
import type { Transport } from '../../src/common/ports/transport.ts'
import { tlsSecretTransport } from '../../src/node/transports/tls/tls-transport.ts'
// @ts-ignore The harness is JavaScript without declarations.
import { freePortRange } from '../../tools/harness/port-range.js'
import { directory } from '../cli/command.ts'
import '../support/refuse-warnings.ts'

const PATIENT = { timeout: 30_000, interval: 10 }
const clusterSecret = generateClusterSecret()
let port: number

beforeEach(async () => void (port = await freePortRange(64)))
afterEach(() => void (vi.unstubAllEnvs(), vi.restoreAllMocks()))

const peer = (pid: number) => ({ pid, endpoint: `tls://127.0.0.1:${port + pid}` })

async function open(pid: number, options: NodeOptions = { clusterSecret }, pids = [1, 2]) {
  const node = await createNode({ peers: pids.map(peer), closeTimeoutMs: 0 }, pid, options)
  onTestFinished(() => node.close())
  return node
}

async function join(options: Partial<JoinOptions> = {}) {
  const base = { cluster: 'chat', scheme: 'tls', host: '127.0.0.1', port, clusterSecret } as const
  const count = options.endpoint === undefined ? { portCount: 4 } : {}
  const node = await joinCluster({ ...base, ...count, ...options })
  onTestFinished(() => node.close())
  return node
}

describe('a node does not start', () => {
  const transport = { name: 'own', traits: { proves: 'pids' }, bind() {}, connect() {} }
  it.each<[string, string, NodeOptions]>([
    ['KEYS_MISSING', 'pass the cluster secret', {}],
    ['CLUSTER_SECRET_INVALID', 'keygen --shared', { clusterSecret: 'password' }],
    ['KEYS_CONFLICT', 'remove the tls option', { clusterSecret, tls: { caFile: 'ca.crt' } }],
    ['KEYS_CONFLICT', 'ZeroMQ key', { secretKey: 'a'.repeat(40) }],
    ['KEYS_CONFLICT', '"own" cannot verify it', { clusterSecret, transport: transport as never }],
  ])('with %s: %s', async (code, text, options) => {
    await expect(open(1, options)).rejects.toMatchObject({
      code,
      message: expect.stringContaining(text),
    })
  })

  it('with certificates in its config or its variables', async () => {
    const config = { peers: [peer(1)], tls: { caFile: 'ca.crt' } }
    await expect(createNode(config, 1, { clusterSecret })).rejects.toThrow('"tls" from the config')
    vi.stubEnv('RX_CLUSTER_TLS_CA_FILE', 'ca.crt')
    await expect(open(1)).rejects.toThrow('remove RX_CLUSTER_TLS_CA_FILE')
  })
})

it('keeps the secret out of a printed config', () => {
  const config = nodeConfig(decodeConfig({ peers: [peer(1)] }), 1, { clusterSecret })
  expect(inspect(config, { depth: null, showHidden: true })).not.toMatch(/rxcs1_|Buffer|Uint8Array/)
})

it('replaces the secret by restarts, and delivers what has waited', async () => {
  const [one, two] = [await open(1), await open(2)]
  await firstValueFrom(one.ready())
  await two.close()
  const next = { clusterSecret: generateClusterSecret() }
  const newTwo = await open(2, next)
  newTwo.outbox.next({ pid: 1, msg: 'waited' })
  await expect
    .poll(() => newTwo.links.value.get(1)?.reason, PATIENT)
    .toContain('a different cluster secret')
  await one.close()
  expect(await firstValueFrom((await open(1, next)).inbox)).toMatchObject({ pid: 2, msg: 'waited' })
})

it("gives a caller with another pid's key no session and no members", async () => {
  const admit = vi.fn(() => 'add' as const)
  const honest = tlsSecretTransport(preSharedKeys(parseClusterSecret(clusterSecret)!, 'default'), 3)
  const transport: Transport = {
    ...honest,
    connect: (endpoint, options, handler) =>
      honest.connect(endpoint, { ...options, self: undefined }, handler),
  }
  await open(1, { clusterSecret, admit })
  const two = await open(2, { transport })
  await expect(firstValueFrom(two.askMembers(peer(1)))).rejects.toThrow('as another pid')
  await expect.poll(() => two.links.value.get(1)?.reason, PATIENT).toContain('as another pid')
  expect(admit).not.toHaveBeenCalled()
})

it('finds peers through seeds and DNS, and obeys admit and removePeer', async () => {
  const options: NodeOptions = { clusterSecret, admit: ({ pid }) => (pid < 4 ? 'add' : 'refuse') }
  const [one, two, three, four] = await Promise.all(
    [1, 2, 3, 4].map((pid) => open(pid, options, [pid])),
  )
  await expect(firstValueFrom(four!.askMembers({ endpoint: peer(1).endpoint }))).rejects.toThrow(
    'does not admit node 4',
  )
  const asking = [two!, three!].map((node) => seeds(node, [peer(1).endpoint]).subscribe(node.peers))
  await Promise.all([one!, two!, three!].map((node) => firstValueFrom(node.ready({ count: 2 }))))
  // A later round would warn that its seed refuses it, or has closed.
  for (const rounds of asking) rounds.unsubscribe()
  one!.removePeer(2)
  await expect.poll(() => two!.links.value.get(1)?.reason, PATIENT).toContain('not among the peers')

  const resolver = {
    addresses: () => of([]),
    srv: () => of([{ name: '127.0.0.1', port: port + 4 }]),
  }
  four!.addPeer(peer(5))
  const five = await open(5, { clusterSecret }, [5])
  dns('a.test', { srv: '', resolver, pid: () => 4 }).subscribe(five.peers)
  await expect.poll(() => five.links.value.get(4)?.state, PATIENT).toBe('up')
})

describe('joinCluster', () => {
  it('joins by ports, seeds and DNS, and lets a command in', async () => {
    const resolver = { srv: () => of([{ name: '127.0.0.1', port }]), addresses: () => of([]) }
    const first = await join()
    await join({ scheme: undefined, seeds: [`tls://127.0.0.1:${port}`] })
    const last = await join({ dns: '_chat._tcp.test', resolver, port: port + 8 })
    expect([first, last].map((node) => health(node).peers)).toEqual([2, 2])
    vi.stubEnv('RX_CLUSTER_SECRET', clusterSecret)
    await using client = await openClient(`join+tls:chat@127.0.0.1:${port}`, {})
    expect(health(client).up).toBe(3)
  })

  it('says why it cannot join', async () => {
    await expect(join({ clusterSecret: undefined, insecure: true })).rejects.toThrow(
      'over TLS needs a secret',
    )
    await expect(join({ seeds: ['tcp://127.0.0.1:1'] })).rejects.toThrow('cannot mix schemes')
    await join()
    const wrong = { seeds: [`tls://127.0.0.1:${port}`], clusterSecret: generateClusterSecret() }
    await expect(join(wrong)).rejects.toMatchObject({
      code: 'NOT_ADMITTED',
      message: expect.stringContaining('a different cluster secret'),
    })
  })

  it('notices that its endpoint leads to another process', async () => {
    const endpoint = `tls://127.0.0.1:${port}`
    await join({ endpoint })
    await expect(join({ endpoint, port: port + 1 })).rejects.toMatchObject({
      code: 'ADDRESS_IN_USE',
    })
  })
})

it('init --tls --shared writes a config and a secret that nodes and commands can use', async () => {
  await using files = await directory()
  const [config, secret] = ['cluster.json', 'cluster.secret'].map((name) =>
    joinPath(files.path, name),
  ) as [string, string]
  const log = vi.spyOn(console, 'log').mockImplementation(() => undefined)
  const init = async (...args: string[]) => {
    await initCommand().parseAsync([config, '--dir', files.path, '--json', ...args], {
      from: 'user',
    })
    return JSON.parse(log.mock.lastCall![0]).next as string[]
  }
  expect(await init('--tls', '--shared', '--nodes', '1', '--port', `${port}`)).toEqual([
    expect.stringContaining(`1 --secret ${secret}`),
  ])
  expect((await stat(secret)).mode & 0o777).toBe(0o600)
  await using node = await createNode(config, 1, { clusterSecretFile: secret })
  await using client = await openClient(config, { secret })
  await firstValueFrom(client.deliver({ pid: node.pid, msg: 'hello' }))

  const text = await readFile(secret, 'utf8')
  expect(await init('--add', '--hosts', 'b.test')).toEqual([
    `scp ${config} ${secret} b.test:`,
    'ssh -t b.test npx rx-cluster up cluster.json 2 --secret cluster.secret',
  ])
  await expect(init('--shared', '--force')).rejects.toThrow('will not be overwritten')
  expect(await readFile(secret, 'utf8')).toBe(text)
})
