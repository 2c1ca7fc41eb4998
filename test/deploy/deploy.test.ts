/** The deployment files of `examples/deploy/`: their commands run as they stand, on loopback. */
import { type Ended, Instance, USER } from './instance.ts'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { chmod, chown, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { Agent, type IncomingMessage, get, request } from 'node:http'
import { BROADCAST, createNode } from '../../src/index.ts'
import { DEFAULT_LIMITS } from '../../src/model/limits.ts'
import { NameServer } from './name-server.ts'
import { command } from '../cli/command.ts'
import { join } from 'node:path'
import { once } from 'node:events'
import { parse, parseAllDocuments } from 'yaml'
import { setTimeout as sleep } from 'node:timers/promises'
import { networkInterfaces, tmpdir } from 'node:os'
import { connect } from 'node:net'

const FILES = new URL('../../examples/deploy/', import.meta.url)
const POST_EVERY_MS = 10
/** Set it to 30000 to run with the cache time of CoreDNS. */
const DNS_CACHE_MS = Number(process.env['DNS_CACHE_MS'] ?? 1_000)

let folder: string
let nameServer: NameServer
let nameServerAddress: string
const running: Instance[] = []
/** Other runs of this test on the same machine have other addresses. */
const network = `127.${Math.ceil(Math.random() * 250)}.${Math.ceil(Math.random() * 250)}`

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'rx-cluster-deploy-'))
  await chmod(folder, 0o755)
  nameServer = new NameServer()
  nameServer.cacheMs = DNS_CACHE_MS
  nameServerAddress = await nameServer.start()
})
afterEach(async () => {
  for (const { child } of running.splice(0)) child.kill('SIGKILL')
  await nameServer[Symbol.asyncDispose]()
  await rm(folder, { recursive: true, force: true })
})

function start(...args: ConstructorParameters<typeof Instance>): Instance {
  const instance = new Instance(...args)
  running.push(instance)
  return instance
}

const read = (name: string): Promise<string> => readFile(new URL(name, FILES), 'utf8')

/** Posts numbered events to instances, as clients behind a load balancer do. */
class Traffic {
  readonly #posted = new Map<Instance, number>()
  readonly #posting: readonly Promise<void>[]
  readonly #phase: string
  #stopped = false

  /** @param phase separates its events from earlier ones, which may still wait for an instance */
  constructor(instances: readonly Instance[], phase = '') {
    this.#phase = phase
    this.#posting = instances.map((instance) => this.#post(instance))
  }

  /** Resolves when the last event was taken. */
  async stop(): Promise<void> {
    this.#stopped = true
    await Promise.all(this.#posting)
  }

  /** Returns how many events an instance has taken. */
  to(instance: Instance): number {
    return this.#posted.get(instance) ?? 0
  }

  async #post(instance: Instance): Promise<void> {
    for (let index = 0; !this.#stopped; index++) {
      expect(await instance.post({ phase: this.#phase, index })).toBe(true)
      this.#posted.set(instance, index + 1)
      await sleep(POST_EVERY_MS)
    }
  }
}

interface Container {
  readonly command: readonly string[]
  readonly env: readonly { name: string; value?: string; valueFrom?: object }[]
  readonly readinessProbe: { httpGet: { path: string } }
  readonly livenessProbe: { httpGet: { path: string } }
  readonly volumeMounts: readonly { mountPath: string }[]
}

describe('kubernetes.yaml', () => {
  it(
    'restarts all, and scales from 3 to 5 to 3, without a loss',
    { timeout: 120_000 + 10 * DNS_CACHE_MS },
    async () => {
      const documents = parseAllDocuments(await read('kubernetes.yaml'), { version: '1.1' }).map(
        (one) => one.toJSON(),
      )
      const [service, set] = ['Service', 'StatefulSet'].map((kind) =>
        documents.find((one) => one.kind === kind),
      )
      const { template, replicas, serviceName } = set.spec
      const { containers, volumes, terminationGracePeriodSeconds } = template.spec
      const [container] = containers as readonly [Container]
      const graceMs = terminationGracePeriodSeconds * 1_000
      expect(graceMs).toBeGreaterThan(DEFAULT_LIMITS.closeTimeoutMs)
      expect(service.spec).toMatchObject({ clusterIP: 'None', publishNotReadyAddresses: true })
      expect([serviceName, service.metadata.name]).toEqual(['orders', 'orders'])
      const { runAsUser, fsGroup } = template.spec.securityContext
      expect(runAsUser).toBe(1_000)
      expect(set.spec.minReadySeconds).toBeGreaterThan(30)
      expect(documents.find((one) => one.metadata.name === 'orders-http').spec).toEqual({
        selector: template.metadata.labels,
        ports: [{ name: 'http', port: 8080 }],
      })

      const secret = join(folder, 'cluster.secret')
      expect((await command('keygen', '--shared', '--out', secret)).code).toBe(0)
      await chmod(secret, volumes[0].secret.defaultMode)
      if (USER) await chown(secret, 0, fsGroup)
      const mount = container.volumeMounts[0]?.mountPath ?? ''
      const domain = 'orders.shop.svc.cluster.local'
      const moved = new Set<number>()
      const hostOf = (ordinal: number): string =>
        `${network}.${ordinal + (moved.has(ordinal) ? 11 : 1)}`
      const setReplicas = (count: number): void => {
        const names = Array.from({ length: count }, (_, ordinal) => `orders-${ordinal}.${domain}`)
        nameServer.services.set(`_cluster._tcp.${domain}`, names)
        for (const [ordinal, name] of names.entries()) {
          nameServer.addresses.set(name, [hostOf(ordinal)])
        }
      }
      const pod = (ordinal: number): Instance => {
        const variables = container.env.map(({ name, value }) => {
          const filled = name === 'POD_NAME' ? `orders-${ordinal}` : (value ?? hostOf(ordinal))
          return [name, filled.replace(mount, folder).replace('$(POD_NAMESPACE)', 'shop')]
        })
        const env = { ...Object.fromEntries(variables), NAME_SERVER: nameServerAddress }
        return start(container.command, hostOf(ordinal), env)
      }
      const { path } = container.readinessProbe.httpGet
      const terminate = async (...ending: readonly Instance[]): Promise<void> => {
        for (const ended of await Promise.all(ending.map((one) => one.terminate()))) {
          expect(ended).toMatchObject({ code: 0, dead: 0 } satisfies Partial<Ended>)
          expect(ended.delivered).toBe(ended.sent)
          expect(ended.milliseconds).toBeLessThan(graceMs)
        }
      }

      setReplicas(replicas)
      const pods = [0, 1, 2].map(pod)
      expect(replicas).toBe(pods.length)
      await Promise.all(pods.map((one) => one.ready(path)))
      expect(await pods[0]?.isOk(container.livenessProbe.httpGet.path)).toBe(true)

      // A rolling restart: one pod after the other, while the others have traffic.
      for (const [ordinal, former] of pods.entries()) {
        const others = pods.filter((one) => one !== former)
        const traffic = new Traffic(others)
        await terminate(former)
        moved.add(ordinal)
        setReplicas(replicas)
        const restarted = pod(ordinal)
        pods[ordinal] = restarted
        await restarted.ready(path)
        // What minReadySeconds waits for.
        await Promise.all(pods.map((one) => one.connected(2)))
        await traffic.stop()
      }

      const seen = pods.map((): Map<number, number[]> => new Map([1, 2, 3].map((pid) => [pid, []])))
      await Promise.all(
        pods.map((one, index) =>
          one.events(({ pid, msg }) => {
            if (msg.phase === 'scaling') seen[index]?.get(pid)?.push(msg.index)
          }),
        ),
      )
      const traffic = new Traffic(pods, 'scaling')
      setReplicas(5)
      const added = [3, 4].map(pod)
      await Promise.all(added.map((one) => one.ready(path)))
      // What one of them sends to the other would otherwise still wait when both end.
      await Promise.all(added.map((one) => one.connected(4)))
      const trafficOfAdded = new Traffic(added)
      await sleep(500)
      setReplicas(3)
      await trafficOfAdded.stop()
      await terminate(...added)
      await traffic.stop()

      const posted = pods.map((one) => Array.from({ length: traffic.to(one) }, (_, index) => index))
      const expected = pods.map((_, at) => posted.map((all, from) => (from === at ? [] : all)))
      const seenBy = (): number[][][] => seen.map((ofPeers) => [...ofPeers.values()])
      await expect.poll(seenBy, { timeout: 20_000 }).toEqual(expected)
      for (const one of pods) {
        const dead = await one.metric('rx_cluster_peer_dead_total')
        expect([1, 2, 3].map((pid) => dead.get(pid) ?? 0)).toEqual([0, 0, 0])
      }
    },
  )
})

it('compose.yaml: instances find each other by the name of the service', async () => {
  const { services, secrets } = parse(await read('compose.yaml'))
  const { command: line, environment, stop_grace_period: grace } = services.orders
  expect(Number.parseInt(grace, 10) * 1_000).toBeGreaterThan(DEFAULT_LIMITS.closeTimeoutMs)
  const secret = join(folder, secrets.cluster.file)
  await command('keygen', '--shared', '--out', secret)
  if (USER) await chown(secret, Number.parseInt(services.orders.user, 10), 0)
  const hosts = [1, 2].map((number) => `${network}.${100 + number}`)
  nameServer.addresses.set('orders', hosts)
  const variables = {
    ...environment,
    RX_CLUSTER_SECRET_FILE: secret,
    NAME_SERVER: nameServerAddress,
  }
  const [one, two] = hosts.map((host) => start(line, host, variables)) as [Instance, Instance]
  await Promise.all([one.ready(), two.ready()])
  const event = new Promise(
    (resolve) => void two.events(resolve).then(() => one.post({ index: 0 })),
  )
  expect(await event).toMatchObject({ msg: { index: 0 } })
  const finish = await askOnOneConnection(one)
  const ended = one.terminate()
  expect(await finish()).toBe('close')
  expect(await ended).toMatchObject({ code: 0, sent: 2, delivered: 2, dead: 0 })
})

it('is not ready before discovery answers, and closes despite an unused connection', async () => {
  const variables = { CLUSTER_DNS: 'nowhere.test', NAME_SERVER: nameServerAddress }
  await Promise.all(
    ['express.js', 'fastify.js'].map(async (file, index) => {
      const host = `${network}.${150 + index}`
      const one = start(['node', file], host, variables)
      await one.ready('/livez')
      const unused = connect(8080, host).on('error', () => undefined)
      await once(unused, 'connect')
      expect((await fetch(one.url('/readyz'))).status).toBe(503)
      expect(await one.post({ index })).toBe(false)
      expect(await one.terminate()).toMatchObject({ code: 0, sent: 0 })
      unused.destroy()
    }),
  )
})

it('takes more broadcasts than its inbox buffers, though no client has listened yet', async () => {
  const hostOf = (pid: number): string => `${network}.${170 + pid}`
  const peers = [1, 2, 3, 4].map((pid) => ({ pid, endpoint: `tcp://${hostOf(pid)}:7000` }))
  const config = join(folder, 'cluster.json')
  await writeFile(config, JSON.stringify({ peers, bufSize: 10 }))
  const STORE_DIR = join(folder, 'replica')
  await mkdir(STORE_DIR)
  await chmod(STORE_DIR, 0o777)
  await Promise.all(
    ['express.js', 'fastify.js', 'store.js'].map((file, index) => {
      const variables = { CLUSTER_CONFIG: config, CLUSTER_PID: `${index + 1}`, STORE_DIR }
      return start(['node', file], hostOf(index + 1), variables).ready('/livez')
    }),
  )
  const sender = await createNode({ peers }, 4)
  for (let msg = 0; msg < 100; msg++) sender.outbox.next({ pid: BROADCAST, msg })
  await sender.close()
  expect(sender.stats()).toMatchObject({ delivered: 300, dead: 0 })
})

it('starts in a pod with an IPv6 address', async ({ skip }) => {
  skip(
    !Object.values(networkInterfaces())
      .flat()
      .some((one) => one?.address === '::1'),
  )
  const variables = {
    CLUSTER_DNS: '_a._tcp.test',
    POD_NAME: 'orders-0',
    POD_IP: '::1',
    NAME_SERVER: nameServerAddress,
  }
  const one = start(['node', 'express.js'], `${network}.160`, variables)
  await one.ready('/livez')
  expect(await one.terminate()).toMatchObject({ code: 0, pid: 1 })
})

/**
 * Begins a request, and ends it once the instance drains. Then asks again on the same connection,
 * as a proxy does, until that is closed.
 *
 * @returns ends it. @returns what the last answer says about the connection
 */
async function askOnOneConnection(instance: Instance): Promise<() => Promise<unknown>> {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  const headers = { 'content-type': 'application/json', expect: '100-continue' }
  const posting = request(instance.url('/events'), { agent, method: 'POST', headers })
  const drains = once(get(instance.url('/events')), 'response').then(([events]) =>
    once((events as IncomingMessage).resume(), 'end'),
  )
  posting.flushHeaders()
  await once(posting, 'continue')
  return async () => {
    await drains
    let asking = posting.end('{}')
    for (;;) {
      const [answer] = (await once(asking, 'response')) as [IncomingMessage]
      await once(answer.resume(), 'end')
      if (answer.headers.connection === 'close') return 'close'
      asking = get(instance.url('/livez'), { agent })
    }
  }
}

it('orders@.service: one instance per machine, with its own key, and a config that grows', async () => {
  const unit = await read('orders@.service')
  const valuesOf = (key: string): readonly string[] =>
    [...unit.matchAll(new RegExp(`^${key}=(.*)$`, 'gm'))].map(([, value = '']) => value)
  const [timeout = ''] = valuesOf('TimeoutStopSec')
  expect(Number(timeout) * 1_000).toBeGreaterThan(DEFAULT_LIMITS.closeTimeoutMs)
  const config = join(folder, 'cluster.json')
  const write = (...numbers: readonly number[]): Promise<void> => {
    const peers = numbers.map((pid) => ({ pid, endpoint: `tcp://${network}.${200 + pid}:7000` }))
    return writeFile(config, JSON.stringify({ cluster: 'orders', peers }))
  }
  await write(1, 2)
  await command('keygen', '--cluster', config, '--dir', folder, '--write')
  if (USER) for (const pid of [1, 2]) await chown(join(folder, `node-${pid}.key`), USER.uid, 0)
  expect(valuesOf('RestartForceExitStatus')).toEqual(['SIGHUP'])
  const [program = ''] = valuesOf('ExecStart')
  const line = program.replace('/opt/orders/', '').split(' ')
  const instance = (pid: number): Instance => {
    const filled = valuesOf('Environment').map((variable) => {
      const [name = '', value = ''] = variable.split('=')
      const path = value
        .replaceAll('%i', `${pid}`)
        .replace('%d/node.key', `${folder}/node-${pid}.key`)
      return [name, path.replace('/etc/orders', folder)]
    })
    return start(line, `${network}.${200 + pid}`, Object.fromEntries(filled))
  }
  const [one, two] = [instance(1), instance(2)]
  await Promise.all([one.ready(), two.ready()])
  expect(valuesOf('ExecReload')).toEqual(['/bin/kill -HUP $MAINPID'])
  one.child.kill('SIGHUP')
  const event = new Promise(
    (resolve) => void two.events(resolve).then(() => one.post({ index: 7 })),
  )
  expect(await event).toMatchObject({ pid: 1, msg: { index: 7 } })
  expect(await one.terminate()).toMatchObject({ code: 0, dead: 0 })
})
