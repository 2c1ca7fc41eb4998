/** `kubernetes-store.yaml`: pods are processes on loopback addresses, and volumes are folders. */
import { Instance, USER } from './instance.ts'
import { chmod, chown, mkdir, readFile, rm } from 'node:fs/promises'
import { commandHere, directory } from '../../cli/command.ts'
import { freePortRange } from '../../../tools/harness/port-range.js'
import { expect, it } from 'vitest'
import { join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { NEVER, catchError, merge } from 'rxjs'
import { metricsText } from '../../../src/index.ts'
import { connectStore, openStore } from '../../../src/raft.ts'
import { type Protocol, simStorage, simulate } from '../../../src/testing.ts'

const network = `127.${Math.ceil(Math.random() * 250)}.${Math.ceil(Math.random() * 250)}.1`
const read = (name: string) =>
  readFile(new URL(`../../../examples/deploy/${name}`, import.meta.url), 'utf8')

/** Calls, locks and leases are counted by the store's clients, and a pod is none. */
function metricsOfClient(): string {
  const group = { group: 'store', members: [1] }
  const protocol: Protocol = (node, local) => {
    if (node.pid === 1) return void openStore(node, { ...group, storage: simStorage(local), maxStoreBytes: 100_000 })
    const store = connectStore(node, group)
    const calls = [store.put('large', new Uint8Array(200_000)), store.lock('a', { ttlMs: 5_000 }), store.lease(5_000)]
    return merge(...calls.map((call) => merge(call).pipe(catchError(() => NEVER))))
  }
  let text = ''
  simulate({ peers: 2, protocol }, (world) => {
    world.run(5_000)
    world.crash(1)
    world.run(10_000)
    text = metricsText(world.node(2))
  })
  return text
}

it('requests memory for a full store, and has no limit that would lower its heap', async () => {
  const documents = parseAllDocuments(await read('kubernetes-store.yaml')).map((one) => one.toJS())
  const { spec } = documents.find(({ kind }) => kind === 'StatefulSet')
  expect(spec.template.spec.containers[0].resources).toEqual({ requests: { memory: '1536Mi' } })
})

it('bootstraps, serves the instances of kubernetes.yaml, rolls, and holds a pod with a new volume back', { timeout: 240_000 }, async () => {
  const documents = parseAllDocuments(await read('kubernetes-store.yaml'), { version: '1.1' })
  const [map, service, set, budget] = documents.map((one) => one.toJSON())
  const {
    containers: [container],
    volumes,
    securityContext,
  } = set.spec.template.spec
  expect([service.spec.publishNotReadyAddresses, set.spec.podManagementPolicy]).toEqual([
    true,
    'Parallel',
  ])
  expect(budget.spec).toEqual({ maxUnavailable: 1, selector: set.spec.selector })
  expect(securityContext.runAsUser).toBe(1_000)

  await using files = await directory()
  await chmod(files.path, 0o755)
  const secret = join(files.path, 'cluster.secret')
  const port = await freePortRange(64)
  const names = new RegExp(`${set.metadata.name}-(\\d)\\.${service.metadata.name}:7200`, 'g')
  const shared = { ...map.data, CLUSTER_SEEDS: map.data.CLUSTER_SEEDS.replaceAll(names, `${network}$1:${port}`), CLUSTER_PORT: `${port}` }
  expect(shared.CLUSTER_SEEDS).not.toMatch(/store-/)
  const orders = parseAllDocuments(await read('kubernetes.yaml'), { version: '1.1' }).map((one) => one.toJSON())
  const [client] = orders.find(({ kind }) => kind === 'Deployment').spec.template.spec.containers
  const variableOf = ({ env }: { env: { name: string }[] }, wanted: string) => env.find(({ name }) => name === wanted)
  expect(variableOf(client, 'CLUSTER_NAME')).toEqual(variableOf(container, 'CLUSTER_NAME'))
  expect(variableOf(client, 'CLUSTER_SCHEME')).toMatchObject({ value: shared.CLUSTER_SEEDS.split(':')[0] })
  expect(variableOf(client, 'RX_CLUSTER_SECRET')).toMatchObject({ valueFrom: { secretKeyRef: { name: volumes[0].secret.secretName } } })
  expect([client.envFrom, container.envFrom]).toEqual([
    [{ configMapRef: { name: map.metadata.name, optional: true } }],
    [{ configMapRef: { name: map.metadata.name } }],
  ])
  const [policy, ordersPolicy] = [documents.at(-1)!.toJSON(), orders.at(-1)].map(({ spec }) => spec.ingress[0])
  expect([new Set(policy.from), policy.ports]).toEqual([new Set(ordersPolicy.from), ordersPolicy.ports])
  await commandHere('keygen', '--shared', '--out', secret)
  const mount = async (path: string, mode: number) => {
    if (USER) await chown(path, 0, securityContext.fsGroup)
    await chmod(path, mode)
  }
  await mount(secret, volumes[0].secret.defaultMode)
  const pods: Instance[] = []
  using _ = { [Symbol.dispose]: () => pods.forEach(({ child }) => child.kill('SIGKILL')) }
  const start = async (ordinal: number) => {
    const volume = join(files.path, `data-${ordinal}`)
    await mkdir(join(volume, 'lost+found'), { recursive: true })
    await mount(volume, 0o2775)
    const env: Record<string, string> = { ...shared }
    for (let { name, value = `store-${ordinal}` } of container.env) {
      for (const one of container.volumeMounts) {
        value = value.replace(one.mountPath, one.name === 'data' ? volume : files.path)
      }
      env[name] = name === 'POD_IP' ? `${network}${ordinal}` : value.replace('$(POD_NAMESPACE)', 'shop')
    }
    return (pods[ordinal] = new Instance(container.command, `${network}${ordinal}`, env))
  }
  const { path } = container.readinessProbe.httpGet
  const store = (words: string, ...args: string[]) =>
    commandHere(
      'store',
      ...words.split(' '),
      `join+tls:orders.shop@${network}5:${port}`,
      ...args,
      '--secret',
      secret,
      '--timeout',
      '60000',
    )

  for (const ordinal of [0, 1, 2]) await start(ordinal)
  const ofClients = { ...shared, CLUSTER_NAME: 'orders.shop', RX_CLUSTER_SECRET_FILE: secret }
  const clients = ['fastify.js', 'express.js'].map((file, index) => new Instance(['node', file], `${network}${5 + index}`, ofClients))
  pods.push(...clients)
  await Promise.all(pods.map((pod) => pod.ready(path)))
  for (const [writer, reader] of [clients, clients.toReversed()] as [Instance, Instance][]) {
    const key = `/values/${writer.child.pid}`
    expect((await fetch(writer.url(key))).status).toBe(404)
    const put = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: '"lamp"' }
    expect((await fetch(writer.url(key), put)).status).toBe(204)
    expect(await (await fetch(reader.url(key))).json()).toBe('lamp')
  }
  for (const ordinal of [2, 1, 0]) {
    expect(await pods[ordinal]!.terminate()).toMatchObject({ code: 0 })
    expect((await store('put', `${ordinal}`, 'written')).out).toMatch(/^revision/)
    if (ordinal === 1) await rm(join(files.path, 'data-1'), { recursive: true })
    const pod = await start(ordinal)
    if (ordinal === 1) {
      const probe = async () => (await fetch(pod.url(path))).text()
      await expect.poll(probe, { timeout: 60_000 }).toContain('"state":"excluded"')
      expect([await pod.isOk(path), await pod.isOk('/livez')]).toEqual([false, true])
      expect((await store('member replace', '2')).out).toContain('1, 2, 3')
    }
    await pod.ready(path)
  }
  expect((await store('list')).out.match(/written/g)).toHaveLength(3)
  for (const one of clients) expect(await (await fetch(one.url('/values/1'))).json()).toBe('written')

  const metrics = (await (await fetch(pods[0]!.url('/metrics'))).text()).replaceAll('_seconds', '')
  const ofClient = metricsOfClient()
  for (const [name] of (await read('alerts.yaml')).matchAll(/rx_cluster_(replica|store)_\w+/g)) {
    expect(/_store_(call|retries|\w+_lost)/.test(name) ? ofClient : metrics).toContain(`\n${name.replace('_seconds', '')}{`)
  }
})
