/** The deployment files of `examples/deploy/`: their commands run as they stand, on loopback. */
import { type Ended, Instance, USER } from './instance.ts'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { chmod, chown, mkdir, readFile, writeFile } from 'node:fs/promises'
import { Agent, type IncomingMessage, get, request } from 'node:http'
import { BROADCAST, createNode, defineTopic, health, joinCluster, publishOne } from '../../../src/index.ts'
import { fileStorage, openStore } from '../../../src/raft.ts'
import { DEFAULT_LIMITS, DEFAULT_RESERVE } from '../../../src/common/model/limits.ts'
import { NameServer } from '../../../tools/harness/name-server.js'
import { command } from '../../cli/command.ts'
import { firstValueFrom } from 'rxjs'
import { freePortRange } from '../../../tools/harness/port-range.js'
import { join } from 'node:path'
import { once } from 'node:events'
import { parse, parseAllDocuments } from 'yaml'
import { setTimeout as sleep } from 'node:timers/promises'
import { networkInterfaces } from 'node:os'
import { tempFolder } from '../../../tools/harness/temp-folder.js'
import { connect } from 'node:net'

const FILES = new URL('../../../examples/deploy/', import.meta.url)
const POST_EVERY_MS = 10
/** Set it to 30000 to run with the cache time of CoreDNS. */
const DNS_CACHE_MS = Number(process.env['DNS_CACHE_MS'] ?? 1_000)

const SECRET = { RX_CLUSTER_SECRET: `rxcs1_${'A'.repeat(43)}` }

let folder: string
let joining: { CLUSTER_PORT: string }
let nameServer: NameServer
let nameServerAddress: string
const running: Instance[] = []
/** Other runs of this test on the same machine have other addresses. */
const network = `127.${Math.ceil(Math.random() * 250)}.${Math.ceil(Math.random() * 250)}`

beforeEach(async () => {
  folder = tempFolder()
  await chmod(folder, 0o755)
  joining = { CLUSTER_PORT: `${await freePortRange(64)}` }
  nameServer = new NameServer()
  nameServer.cacheMs = DNS_CACHE_MS
  nameServerAddress = await nameServer.start()
})
afterEach(async () => {
  for (const { child } of running.splice(0)) child.kill('SIGKILL')
  await nameServer[Symbol.asyncDispose]()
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
  #stopped = false

  constructor(instances: readonly Instance[]) {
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
      expect([await instance.post({ index }), await instance.isOk('/readyz')]).toEqual([true, true])
      this.#posted.set(instance, index + 1)
      await sleep(POST_EVERY_MS)
    }
  }
}

describe('kubernetes.yaml', () => {
  it(
    'replaces all pods, and scales from 2 to 4 to 1, while the others stay ready and lose nothing',
    { timeout: 120_000 + 10 * DNS_CACHE_MS },
    async () => {
      const documents = parseAllDocuments(await read('kubernetes.yaml'), { version: '1.1' }).map(
        (one) => one.toJSON(),
      )
      const [service, deployment, scaler] = [
        'Service',
        'Deployment',
        'HorizontalPodAutoscaler',
      ].map((kind) => documents.find((one) => one.kind === kind))
      const { template } = deployment.spec
      const { containers, terminationGracePeriodSeconds, securityContext } = template.spec
      const [container] = containers
      const graceMs = terminationGracePeriodSeconds * 1_000
      expect(graceMs).toBeGreaterThan(DEFAULT_LIMITS.closeTimeoutMs)
      expect(service.spec).toMatchObject({ clusterIP: 'None', publishNotReadyAddresses: true })
      expect(scaler.spec.scaleTargetRef.name).toBe(deployment.metadata.name)
      expect(securityContext.runAsUser).toBe(1_000)
      expect(documents.find((one) => one.metadata.name === 'orders-http').spec).toEqual({
        selector: template.metadata.labels,
        ports: [{ name: 'http', port: 8080 }],
      })

      const secretFile = join(folder, 'cluster.secret')
      expect((await command('keygen', '--shared', '--out', secretFile)).code).toBe(0)
      const secret = await readFile(secretFile, 'utf8')
      const hosts = new Map<Instance, string>()
      const list = () =>
        nameServer.addresses.set(`${service.metadata.name}.shop.svc.cluster.local`, [
          ...hosts.values(),
        ])
      const add = async (count: number): Promise<Instance[]> => {
        const added = Array.from({ length: count }, () => {
          const host = `${network}.${running.length + 1}`
          const variables = container.env.map(({ name, value, valueFrom }: EnvVariable) => [
            name,
            value?.replace('$(POD_NAMESPACE)', 'shop') ?? (valueFrom.secretKeyRef ? secret : host),
          ])
          const env = {
            ...Object.fromEntries(variables),
            ...joining,
            NAME_SERVER: nameServerAddress,
          }
          const pod = start(container.command, host, env)
          hosts.set(pod, host)
          return pod
        })
        list()
        await Promise.all(added.map((one) => one.ready(container.readinessProbe.httpGet.path)))
        return added
      }
      const terminate = async (...ending: readonly Instance[]): Promise<void> => {
        for (const one of ending) hosts.delete(one)
        list()
        for (const ended of await Promise.all(ending.map((one) => one.terminate()))) {
          expect(ended).toMatchObject({ code: 0 } satisfies Partial<Ended>)
          expect(ended.milliseconds).toBeLessThan(graceMs)
        }
      }

      const old = await add(scaler.spec.minReplicas)
      expect(await old[0]?.isOk(container.livenessProbe.httpGet.path)).toBe(true)
      const [sender, receiver] = (await add(2)) as [Instance, Instance]
      await Promise.all([sender, receiver].map((one) => one.connected(3)))
      const seen: number[] = []
      const seenAtSender: number[] = []
      await receiver.events(({ msg }) => seen.push(msg.index))
      await sender.events(({ msg }) => seenAtSender.push(msg.index))
      const traffic = new Traffic([sender])
      await terminate(...old)
      await terminate(...(await add(2)))
      await traffic.stop()
      const posted = Array.from({ length: traffic.to(sender) }, (_, index) => index)
      await expect.poll(() => [seen, seenAtSender], { timeout: 20_000 }).toEqual([posted, posted])
      await terminate(sender)
      const health = async () => (await fetch(receiver.url('/readyz'))).json()
      await expect.poll(health, { timeout: 10_000 }).toMatchObject({ ready: true, peers: 0 })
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
    ...joining,
    RX_CLUSTER_SECRET_FILE: secret,
    NAME_SERVER: nameServerAddress,
  }
  const [one, two] = hosts.map((host) => start(line, host, variables)) as [Instance, Instance]
  await Promise.all([one.ready(), two.ready()])
  await one.connected(1)
  const event = new Promise(
    (resolve) => void two.events(resolve).then(() => one.post({ index: 0 })),
  )
  expect(await event).toMatchObject({ msg: { index: 0 } })
  const finish = await askOnOneConnection(one)
  const ended = one.terminate()
  expect(await finish()).toBe('close')
  expect(await ended).toMatchObject({ code: 0, published: 2, deadLetters: [] })
})

it.each(['express.js', 'fastify.js'])(
  '%s sends a gap when it meets an instance whose events it has missed',
  async (file) => {
    const hosts = [130, 131].map((last) => `${network}.${last}`)
    const pods = hosts.map((host, index) => {
      nameServer.addresses.set(`side-${index}.test`, [host])
      const variables = { ...joining, ...SECRET, NAME_SERVER: nameServerAddress }
      return start(['node', file], host, { ...variables, CLUSTER_DNS: `side-${index}.test` })
    })
    const [reader, writer] = pods as [Instance, Instance]
    await Promise.all(pods.map((one) => one.ready()))
    const seen: unknown[] = []
    await reader.events(
      (event) => seen.push(event),
      () => seen.push('gap'),
    )
    expect(await writer.post({ index: 0 })).toBe(true)

    // The two have never met, so only a heartbeat can show that an event is missing.
    nameServer.addresses.set('side-0.test', hosts)
    await expect.poll(() => seen, { timeout: 40_000 }).toEqual(['gap'])
  },
  60_000,
)

it('finds the instances by a short name, in the search domain of the machine', async () => {
  const hosts = [140, 141].map((last) => `${network}.${last}`)
  nameServer.addresses.set('orders.shop.svc.test', hosts)
  const variables = { ...joining, ...SECRET, NAME_SERVER: nameServerAddress, LOCALDOMAIN: 'shop.svc.test svc.test' }
  const names = ['orders', 'orders.shop']
  const pods = hosts.map((host, index) => start(['node', 'express.js'], host, { ...variables, CLUSTER_DNS: names[index] }))
  for (const one of pods) await one.ready().then(() => one.connected(1))
  for (const { output } of pods) expect(output).toContain('as "orders.shop.svc.test"')
  for (const { output } of pods) expect(output).not.toContain('have formed one cluster')
})

it('names a DNS name that does not resolve, and closes despite an unused connection', async () => {
  const variables = {
    ...joining,
    ...SECRET,
    CLUSTER_DNS: 'nowhere.test',
    NAME_SERVER: nameServerAddress,
  }
  await Promise.all(
    ['express.js', 'fastify.js'].map(async (file, index) => {
      const host = `${network}.${150 + index}`
      const one = start(['node', file], host, variables)
      await one.ready('/livez')
      const unused = connect(8080, host).on('error', () => undefined)
      await once(unused, 'connect')
      expect(one.output).toContain('cannot look up the members at "nowhere.test"')
      expect(await one.terminate()).toMatchObject({ code: 0, published: 0 })
      unused.destroy()
    }),
  )
})

it.each(['express.js', 'fastify.js', 'store.js'])('%s stops in order at SIGTERM while it is joining', async (file) => {
  nameServer.failing.add('A')
  const variables = { ...joining, ...SECRET, CLUSTER_DNS: 'orders.test', CLUSTER_PID: '1', NAME_SERVER: nameServerAddress }
  const one = start(['node', file], `${network}.155`, variables)
  await expect.poll(() => one.output, { timeout: 30_000 }).toContain('cannot look up')
  expect(await one.kill('SIGTERM')).toMatchObject({ code: 0 })
})

it('takes more broadcasts than its inbox buffers, though no client has listened yet', async () => {
  const hostOf = (pid: number): string => `${network}.${170 + pid}`
  const peers = [1, 2].map((pid) => ({ pid, endpoint: `tcp://${hostOf(pid)}:7000` }))
  const config = join(folder, 'cluster.json')
  await writeFile(config, JSON.stringify({ peers, bufSize: 10 }))
  const variables = { CLUSTER_CONFIG: config, CLUSTER_PID: '1', STORE_DIR: await replicaFolder(1) }
  await Promise.all([
    start(['node', 'store.js'], hostOf(1), variables).ready('/livez'),
    ...['express.js', 'fastify.js'].map((file, index) =>
      start(['node', file], hostOf(index + 3), { ...joining, CLUSTER_HOST: hostOf(0) }).ready(),
    ),
  ])
  const port = Number(joining.CLUSTER_PORT)
  const count = DEFAULT_RESERVE + 100
  const patient = { bufSize: count, closeTimeoutMs: 30_000 }
  const senders = [
    await createNode({ peers, ...patient }, 2),
    await joinCluster({ cluster: 'orders', host: hostOf(0), port, minPeers: 2, ...patient }),
  ]
  for (const sender of senders) {
    const delivered = count * sender.peers.value.size
    for (let msg = 0; msg < count; msg++) sender.outbox.next({ pid: BROADCAST, msg })
    await sender.close()
    expect(sender.stats()).toMatchObject({ delivered, dead: 0 })
  }
})

async function replicaFolder(pid: number): Promise<string> {
  const path = join(folder, 'orders', `${pid}`)
  await mkdir(path, { recursive: true })
  await chmod(path, 0o777)
  return path
}

it('starts in a pod with an IPv6 address', async ({ skip }) => {
  skip(
    !Object.values(networkInterfaces())
      .flat()
      .some((one) => one?.address === '::1'),
    'the loopback interface has no IPv6 address',
  )
  nameServer.addresses.set('orders.test', ['::1'])
  const variables = { CLUSTER_DNS: 'orders.test', POD_IP: '::1', NAME_SERVER: nameServerAddress }
  const pods = [160, 161].map((last) =>
    start(['node', 'express.js'], `${network}.${last}`, { ...variables, ...joining, ...SECRET }),
  )
  for (const one of pods) await one.ready().then(() => one.connected(1))
})

it('cluster.js: workers join each other, through a reload and a kill', async () => {
  const host = `${network}.165`
  const metricsPort = await freePortRange(8)
  const primary = start(['node', 'cluster.js'], host, {
    ...joining,
    METRICS_PORT: `${metricsPort}`,
    CLUSTER_HOST: host,
    WORKERS: '2',
  })
  await primary.ready()
  await using watcher = await joinCluster({
    cluster: 'orders',
    host,
    port: Number(joining.CLUSTER_PORT),
  })
  const incarnations = new Set<string>()
  await firstValueFrom(watcher.ready({ count: 2 }))
  watcher.events.subscribe(
    (event) => event.type === 'accepted-by-peer' && incarnations.add(event.incarnation),
  )
  const state = () => [
    incarnations.size,
    health(watcher).up,
    primary.output.match(/"closed"/g)?.length,
  ]
  primary.child.kill('SIGHUP')
  await expect.poll(state, { timeout: 50_000 }).toEqual([2, 2, 2])
  const { pid } = primary.child
  const workers = (await readFile(`/proc/${pid}/task/${pid}/children`, 'utf8')).trim().split(' ')
  // The youngest: an old one may still be exiting.
  process.kill(Number(workers.at(-1)), 'SIGKILL')
  await expect.poll(state, { timeout: 50_000 }).toEqual([3, 2, 2])
  const portOf = (pid: number) => Number(new URL(watcher.peers.value.get(pid)!.endpoint).port)
  const scrapedPid = (pid: number) =>
    fetch(`http://${host}:${metricsPort + portOf(pid) - Number(joining.CLUSTER_PORT)}/metrics`)
      .then(async (response) => Number(/pid="(\d+)"/.exec(await response.text())?.[1]), String)
  const pids = [...watcher.links.value].filter(([, { state }]) => state === 'up').map(([one]) => one)
  await expect.poll(() => Promise.all(pids.map(scrapedPid)), { timeout: 20_000 }).toEqual(pids)
  expect(await primary.terminate()).toMatchObject({ code: 0 })
}, 150_000)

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

it.each(['express.js', 'fastify.js', 'store.js'])('%s exits with 1 if its node closes by itself, and with 0 at SIGINT', async (file) => {
  const closer = new URL('close-at-signal.js', import.meta.url).href
  for (const [signal, code] of [['SIGUSR2', 1], ['SIGINT', 0]] as const) {
    const store = { CLUSTER_PID: '1', STORE_MEMBERS: '1', STORE_DIR: await replicaFolder(1) }
    const one = start(['node', '--import', closer, file], `${network}.156`, { ...joining, ...store, CLUSTER_HOST: '127.0.0.1' })
    await one.ready()
    expect(await one.kill(signal)).toMatchObject({ code })
    expect(one.output.match(/"type":"closed"/g)).toHaveLength(1)
  }
})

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
  expect(['Restart', 'RestartSec', 'StartLimitIntervalSec'].flatMap(valuesOf)).toEqual(['on-failure', '2', '0'])
  expect(valuesOf('RestartForceExitStatus')).toEqual(['SIGHUP'])
  const [program = ''] = valuesOf('ExecStart')
  const line = program.replace('/opt/orders/', '').split(' ')
  const instance = (pid: number): Instance => {
    const filled = valuesOf('Environment').map((variable) => {
      const [name = '', value = ''] = variable.split('=')
      const path = value
        .replaceAll('%i', `${pid}`)
        .replace('%S', folder)
        .replace('/run/credentials/%n/node.key', `${folder}/node-${pid}.key`)
      return [name, path.replace('/etc/orders', folder)]
    })
    return start(line, `${network}.${200 + pid}`, {
      ...Object.fromEntries(filled),
      STORE_MEMBERS: '1,2',
    })
  }
  await Promise.all([1, 2].map(replicaFolder))
  const [one, two] = [instance(1), instance(2)]
  await Promise.all([one.ready(), two.ready()])
  expect(valuesOf('ExecReload')).toEqual(['/bin/kill -HUP $MAINPID'])
  one.child.kill('SIGHUP')
  await one.connected(1)
  expect(await one.terminate()).toMatchObject({ code: 0, pid: 1 })
})

interface EnvVariable {
  name: string
  value?: string
  valueFrom: { secretKeyRef?: object }
}

describe.each(['express.js', 'fastify.js'])('%s', (file) => {
  async function startTwo() {
    const hosts = [210, 211].map((last) => `${network}.${last}`)
    const seeds = hosts.map((host) => `tls://${host}:${joining.CLUSTER_PORT}`)
    const variables = { ...SECRET, ...joining, CLUSTER_SEEDS: seeds.join(), CLUSTER_MIN_PEERS: '1' }
    const instances = hosts.map((host) => start(['node', file], host, variables))
    await Promise.all(instances.map((one) => one.ready()))
    return instances as [Instance, Instance]
  }

  it('keeps the stream and the events of an instance that is paused until it is lost', async () => {
    const [sender, receiver] = await startTwo()
    const seen: number[] = []
    await receiver.events(({ msg }) => seen.push(msg.index))
    const traffic = new Traffic([sender])
    receiver.child.kill('SIGSTOP')
    await sleep(13_000)
    receiver.child.kill('SIGCONT')
    await sleep(3_000)
    await traffic.stop()
    const posted = Array.from({ length: traffic.to(sender) }, (_, index) => index)
    await expect.poll(() => seen, { timeout: 20_000 }).toEqual(posted)
  })

  it('outlives an event and a stored value that JSON cannot hold', async () => {
    const host = `${network}.212`
    const address = { host, port: Number(joining.CLUSTER_PORT) }
    await using other = await joinCluster({ cluster: 'orders', ...address, pid: 1 })
    const storage = fileStorage(join(folder, 'store'))
    const store = openStore(other, { group: 'store', members: [1], storage })
    const one = start(['node', file], host, { ...joining, CLUSTER_HOST: host, STORE_MEMBERS: '1' })
    await one.ready()
    const response = await fetch(one.url('/events'))
    const Events = defineTopic({ name: 'events', value: (value): value is bigint => value !== undefined })
    publishOne(other, Events, 'posted', 2n ** 60n)
    await response.text()
    await firstValueFrom(store.put('large', 2n ** 60n))
    expect((await fetch(one.url('/values/large'))).status).toBe(500)
    expect(await one.terminate()).toMatchObject({ code: 0 })
    expect(one.output).toContain('BigInt')
  })

  it('tells an event stream of a gap, keeps it open, and ends it with a short retry', async () => {
    const [sender, receiver] = await startTwo()
    const [response] = await once(get(receiver.url('/events')), 'response')
    let text = ''
    const ended = once((response as IncomingMessage).on('data', (part) => (text += part)), 'end')
    const textSoFar = () => expect.poll(() => text, { timeout: 20_000 })
    sender.child.kill('SIGKILL')
    await textSoFar().toContain('event: gap\ndata:\n\n')
    await receiver.post({ index: 0 })
    await textSoFar().toContain('{"index":0}')
    await receiver.terminate()
    await ended
    expect(text).toMatch(/\nretry: [1-4]\d\d\n\n$/)
  })

  it('tells an event stream of a gap again when a lost instance returns with one', async () => {
    const host = `${network}.213`
    const receiver = start(['node', file], host, { ...joining, CLUSTER_HOST: host })
    await receiver.ready()
    // With maxStallMs: 0, its pause loses messages, as a long split of the network does.
    const publisher = `import { defineTopic, joinCluster, publishOne } from 'rx-cluster'
      const node = await joinCluster({ cluster: 'orders', host: '${host}', port: ${joining.CLUSTER_PORT}, maxStallMs: 0 })
      const Events = defineTopic({ name: 'events', value: () => true })
      setInterval(() => publishOne(node, Events, 'posted', 'news'), 100)`
    const sender = start(['node', '--input-type=module', '-e', publisher], host, {})
    const [response] = await once(get(receiver.url('/events')), 'response')
    let text = ''
    ;(response as IncomingMessage).on('data', (part) => (text += part)).on('error', () => {})
    const gaps = () => expect.poll(() => text.split('event: gap').length - 1, { timeout: 20_000 })
    await expect.poll(() => text, { timeout: 20_000 }).toContain('news')
    sender.child.kill('SIGSTOP')
    await gaps().toBe(1)
    sender.child.kill('SIGCONT')
    await gaps().toBe(2)
  })
})
