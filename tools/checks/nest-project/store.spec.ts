/** Jest runs tests in a realm of their own, where files and native sockets must work too. */
import { Test } from '@nestjs/testing'
import { createNode } from 'rx-cluster'
import { CLUSTER_STORE, ClusterModule } from 'rx-cluster/nestjs'
import type { Store } from 'rx-cluster/raft'
import { simulate } from 'rx-cluster/testing'
import { firstValueFrom } from 'rxjs'

it('has a store', async () => {
  const imports = [ClusterModule.forTesting({ store: true })]
  const module = await Test.createTestingModule({ imports }).compile()
  const store = module.get<Store>(CLUSTER_STORE)
  await firstValueFrom(store.put('a', { list: [1] }))
  expect((await firstValueFrom(store.get('a')))?.value).toEqual({ list: [1] })
  await module.close()
})

it('delivers over TCP', async () => {
  const [one, two] = [await createNode('cluster.json', 1), await createNode('cluster.json', 2)]
  const received = firstValueFrom(two.inbox)
  one.outbox.next({ pid: 2, msg: { hello: 1 } })
  expect((await received).msg).toEqual({ hello: 1 })
  await Promise.all([one.close(), two.close()])
})

it('loads the simulation', () => expect(simulate).toBeInstanceOf(Function))
