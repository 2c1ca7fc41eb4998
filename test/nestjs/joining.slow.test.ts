import { Controller, type DynamicModule } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { MessagePattern } from '@nestjs/microservices'
import { type ClusterNode, MemoryNetwork, memoryTransport } from 'rx-cluster'
import {
  CLUSTER_NODE,
  CLUSTER_STORE,
  ClusterClient,
  ClusterModule,
} from 'rx-cluster/nestjs'
import type { Store } from 'rx-cluster/raft'
import { firstValueFrom } from 'rxjs'
import { expect, it, onTestFinished } from 'vitest'
import { QUIET, loggedByNodes, moduleOf, startService } from './applications.ts'
import '../support/refuse-warnings.ts'

async function serve(cluster: DynamicModule, answer: string) {
  class Orders {
    list() {
      return answer
    }
  }
  MessagePattern('list')(
    Orders.prototype,
    'list',
    Object.getOwnPropertyDescriptor(Orders.prototype, 'list')!,
  )
  Controller()(Orders)
  const app = await startService({ imports: [cluster], controllers: [Orders] }, 'orders')
  onTestFinished(() => app.close())
  return app
}

async function script(cluster: DynamicModule) {
  const app = await NestFactory.createApplicationContext(moduleOf({ imports: [cluster] }), QUIET)
  onTestFinished(() => app.close())
  const client = new ClusterClient({ node: app.get(CLUSTER_NODE), service: 'orders' })
  return { app, list: () => firstValueFrom(client.send('list', {})) }
}

function transports() {
  const network = new MemoryNetwork()
  return () => memoryTransport({ microtask: queueMicrotask, network })
}

it('lets a script load the module beside the service, and a reload overlap', async () => {
  const transport = transports()
  const cluster = () =>
    ClusterModule.forRoot({ join: { cluster: 'shop', host: '127.0.0.1', transport: transport() } })
  const old = await serve(cluster(), 'old')
  const { list } = await script(cluster())
  expect(await list()).toBe('old')
  await serve(cluster(), 'new')
  await old.close()
  expect(await list()).toBe('new')
})

it('refuses join beside a config', async () => {
  const cluster = ClusterModule.forRoot({
    join: { cluster: 'shop' },
    config: 'cluster.json',
    pid: 1,
  })
  await expect(script(cluster)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
})

it('logs that two instances have one pid', async () => {
  const transport = transports()
  const instance = (pid: number, second: string) => {
    const peers = [
      { pid: 1, endpoint: 'inproc://gateway' },
      { pid: 2, endpoint: `inproc://${second}` },
    ]
    return ClusterModule.forRoot({ config: { peers }, pid, options: { transport: transport() } })
  }
  const { list } = await script(instance(1, 'old'))
  await serve(instance(2, 'old'), 'old')
  await list()
  await serve(instance(2, 'new'), 'new')
  await expect
    .poll(() => loggedByNodes, { timeout: 20_000 })
    .toContainEqual(expect.stringMatching(/newer process is running as node 2\): give each instance its own pid/))
})

it('connects testing applications that name one cluster, and shares their store', async () => {
  const cluster = () => ClusterModule.forTesting({ cluster: 'shop', store: true })
  const service = await serve(cluster(), 'served')
  const gateway = await script(cluster())
  expect(await gateway.list()).toBe('served')
  await firstValueFrom(service.get<Store>(CLUSTER_STORE).put('a', 1))
  expect(await firstValueFrom(gateway.app.get<Store>(CLUSTER_STORE).get('a'))).toMatchObject({
    value: 1,
  })
  await gateway.app.close()
  await service.close()
  const { app } = await script(cluster())
  expect(app.get<ClusterNode>(CLUSTER_NODE).peers.value.size).toBe(0)
  expect(await firstValueFrom(app.get<Store>(CLUSTER_STORE).get('a'))).toBeUndefined()
})
