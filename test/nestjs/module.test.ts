import { promisify } from 'node:util'
import type { ModuleMetadata } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { type ClusterNode, memoryTransport } from 'rx-cluster'
import { CLUSTER_NODE, CLUSTER_STORE, ClusterModule, ClusterServer } from 'rx-cluster/nestjs'
import type { Store } from 'rx-cluster/raft'
import { firstValueFrom, timer } from 'rxjs'
import { expect, it } from 'vitest'
import { IS_NEST_10, QUIET, moduleOf } from './applications.ts'

const create = (metadata: ModuleMetadata) =>
  NestFactory.createApplicationContext(moduleOf(metadata), QUIET)
const settings = () => ({
  config: { peers: [{ pid: 1, endpoint: 'inproc://module' }] },
  pid: 1,
  options: { transport: memoryTransport({ microtask: queueMicrotask }) },
})

it('closes the servers, the application, the store and the node, in this order', async () => {
  const order: string[] = []
  const step = (name: string) => async () => {
    await firstValueFrom(timer(1))
    order.push(name)
  }
  const cluster = ClusterModule.forRootAsync({
    imports: [moduleOf({ providers: [{ provide: 'pid', useValue: 1 }], exports: ['pid'] })],
    inject: ['pid'],
    useFactory: async (pid: number) => ({
      ...settings(),
      pid,
      store: () => ({ close: step('store') }),
    }),
  })
  const useValue = { onModuleDestroy: step('destroy'), onApplicationShutdown: step('shutdown') }
  // Nest 12.8 calls the hooks of an object once, even if two modules provide it.
  const database = () => ({ provide: 'database', useValue: { ...useValue } })
  const nested = moduleOf({ imports: [moduleOf({ imports: [moduleOf({ providers: [database()] })] })] })
  const app = await create({ imports: [cluster, nested], providers: [database()] })
  const node = app.get<ClusterNode>(CLUSTER_NODE)
  node.closing.subscribe(() => order.push('node'))
  const server = new ClusterServer({ node, service: 'a' })
  if (!IS_NEST_10) server.status.subscribe((status) => order.push(status))
  const close = server.close.bind(server)
  server.close = () => close().then(step('server'))
  await promisify(server.listen).call(server)
  await app.close()
  const statuses = IS_NEST_10 ? [] : ['connected', 'disconnected']
  expect(order).toEqual([...statuses, 'server', 'destroy', 'destroy', 'shutdown', 'shutdown', 'store', 'node'])
})

it('gives each testing application a store of its own', async () => {
  const imports = [ClusterModule.forTesting({ store: true })]
  const apps = [await create({ imports }), await create({ imports })]
  const stores = apps.map((app) => app.get<Store>(CLUSTER_STORE))
  await firstValueFrom(stores[0]!.put('a', 1))
  const entries = await Promise.all(stores.map((store) => firstValueFrom(store.get('a'))))
  expect(entries.map((entry) => entry?.value)).toEqual([1, undefined])
  await Promise.all(apps.map((app) => app.close()))
})

it('frees the address if the store fails to open', async () => {
  const [shared, store] = [settings(), () => Promise.reject(new Error('no disk'))]
  await expect(create({ imports: [ClusterModule.forRoot({ ...shared, store })] })).rejects.toThrow(
    'no disk',
  )
  const app = await create({ imports: [ClusterModule.forRootAsync({ useFactory: () => shared })] })
  expect(app.get(CLUSTER_STORE)).toBeUndefined()
  await app.close()
})

it('names a wrong pid, and a store that is not configured', async () => {
  const imports = [ClusterModule.forRoot({ ...settings(), pid: NaN })]
  await expect(create({ imports })).rejects.toThrow(/ClusterModule.forRoot.*pid/s)
  const app = await create({ imports: [ClusterModule.forRoot(settings())] })
  expect(() => app.get(CLUSTER_STORE)).toThrow(CLUSTER_STORE)
  await app.close()
})
