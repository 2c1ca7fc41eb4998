/** An application's own `main()`: its node, folders, signals and exit. */
import { writeFileSync } from 'node:fs'
import { tempFolder } from '../../../../tools/harness/temp-folder.js'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Subscription, firstValueFrom, of } from 'rxjs'
import { expect, it, vi } from 'vitest'
import type { DurableState } from '../../../../src/index.ts'
import { type ClusterNode, createNode, durableState, joinCluster } from '../../../../src/index.ts'
import { fileStorage, openStore } from '../../../../src/raft.ts'
import { type AsyncWorld, simulateAsync } from '../../../../src/testing.ts'
import { secretOf } from '../../../discovery/joining/deployment.ts'
import { inProcess } from './in-process.ts'
import { allowWarnings } from '../../../support/warnings.ts'

const typesOf = (world: AsyncWorld, wanted = ['crashed', 'closed', 'output']) => {
  const seen: unknown[] = []
  world.trace.subscribe((event) => {
    if (wanted.includes(event.type)) seen.push('value' in event ? event.value : event.type)
  })
  return seen
}
const deadLetterOf = (node: ClusterNode, bytes: number) => {
  const dead = firstValueFrom(node.deadLetters)
  node.outbox.next({ pid: 2, msg: new Uint8Array(bytes) })
  return Promise.race([dead.then(({ reason }) => reason), sleep(1_000, 'none')])
}

it('gives createNode the node of its process, once', async () => {
  await simulateAsync({ peers: 2 }, async (world) => {
    const open = () => world.as(2, () => createNode('absent.json', 1))
    const first = world.node(2)
    expect(await open()).toBe(first)
    await expect(open()).rejects.toMatchObject({ code: 'ADDRESS_IN_USE' })
    await world.as(2, () => first.close())
    const second = await open()
    expect([second === first, second === world.node(2)]).toEqual([false, true])
    await world.as(2, () => firstValueFrom(second.ready()))
    await expect(createNode('absent.json', 1)).rejects.toThrow(
      'called outside a simulated process',
    )
  })
})

it('applies the limits of the options, of a config and of its file', async () => {
  allowWarnings(/cannot send/)
  const folder = tempFolder()
  const config = { peers: [{ pid: 7, endpoint: 'tcp://10.0.0.7:7000' }], maxMessageBytes: 4_096 }
  const [file, broken] = [join(folder, 'cluster.json'), join(folder, 'broken.json')]
  writeFileSync(file, JSON.stringify(config))
  writeFileSync(broken, '{')
  const reasonWith = (...args: Parameters<typeof createNode>) =>
    simulateAsync({ peers: 2 }, (world) =>
      world.as(1, async () => deadLetterOf(await createNode(...args), 5_000)),
    )
  expect(await reasonWith('absent.json', 7)).toBe('none')
  expect(await reasonWith('absent.json', 7, { maxMessageBytes: 4_096 })).toBe('too-large')
  expect(await reasonWith(config, 7)).toBe('too-large')
  expect(await reasonWith(file, 7)).toBe('too-large')
  await expect(reasonWith(broken, 7)).rejects.toMatchObject({ code: 'CONFIG_NOT_JSON' })
})

it('applies admit and the cluster secret', async () => {
  const admit = vi.fn(() => 'add' as const)
  await simulateAsync({ peers: 2, peersOf: () => [] }, async (world) => {
    await world.as(1, () => createNode('absent.json', 1, { admit }))
    await world.as(2, (node) => firstValueFrom(node.askMembers({ endpoint: 'tcp://node-1:7000' })))
    expect([...world.node(1).peers.value.keys()]).toEqual([2])
  })
  const protocol = ({ pid }: ClusterNode) =>
    createNode('absent.json', pid, { clusterSecret: secretOf(pid === 3 ? 2 : 1) })
  await simulateAsync({ peers: 3, protocol }, async (world) => {
    await world.sleep(3_000)
    expect([...world.node(1).links.value.values()].map(({ state }) => state)).toEqual([
      'up',
      'down',
    ])
  })
})

it.each(['tls', 'secretKeyFile', 'clusterSecretFile', 'hardened'])('refuses %s', async (key) => {
  const value = { tls: {}, hardened: true }[key] ?? 'file'
  await expect(inProcess(() => createNode('absent.json', 1, { [key]: value }))).rejects.toThrow(
    `createNode: ${key}: this option cannot be simulated`,
  )
})

it('joins processes that call joinCluster, and forgets one that has left', async () => {
  const protocol = () => joinCluster({ cluster: 'shop', dns: 'shop.example', graceMs: 2_000 })
  await simulateAsync({ peers: 3, protocol }, async (world) => {
    const peers = () => [...world.node(1).peers.value.keys()].toSorted()
    await world.sleep(3_000)
    expect([world.node(1).cluster, peers()]).toEqual(['shop', [2, 3]])
    world.crash(3)
    await world.sleep(4_000)
    expect(peers()).toEqual([2])
    const replica = { group: 'a', members: [1] }
    expect(() =>
      world.as(1, (node) => openStore(node, { ...replica, storage: fileStorage('a') })),
    ).toThrow(/pid/)
  })
})

it('keeps each folder apart, through a power failure', async () => {
  const open = (node: ClusterNode, group: string, folder = group) =>
    openStore(node, { group, members: [1], storage: fileStorage(folder) })
  await simulateAsync({ peers: 1 }, async (world) => {
    const count = () =>
      world.as(1, async (node) => {
        const state = await new Promise<DurableState<number>>((next) =>
          durableState(node, 'c', 0).subscribe(next),
        )
        return [
          (await open(node, 'a').update('key', (value = 0) => Number(value) + 1)).value,
          (await open(node, 'b').update('key', (value = 0) => Number(value) + 10)).value,
          await firstValueFrom(state.save(state.value + 100)),
        ]
      })
    expect(await count()).toEqual([1, 10, 100])
    await world.sleep(0)
    world.inject('power-off 1; restart 1')
    expect(await count()).toEqual([2, 20, 200])
    const second = world.as(1, (node) => firstValueFrom(open(node, 'c', './b').get('key')))
    await expect(second).rejects.toMatchObject({ code: 'STORAGE_LOCKED' })
  })
})

it('takes process.exit for a crash of that process', async () => {
  const log: unknown[] = []
  const protocol = async ({ pid }: ClusterNode) => {
    process.on('exit', (code) => log.push(`${pid} exits with ${code}`))
    setTimeout(() => log.push(`${pid} lives`), 20)
    await sleep(10)
    if (pid === 1) process.exit(3)
    return of(pid)
  }
  await simulateAsync({ peers: 2, protocol }, async (world) => {
    const seen = typesOf(world)
    await world.sleep(30)
    expect([seen, log]).toEqual([
      ['crashed', 2],
      ['1 exits with 3', '2 lives'],
    ])
    world.as(2, () => process.exit())
    expect(world.alive(2)).toBe(false)
  })
})

it('delivers a signal to its process alone, which ends if it has no listener', async () => {
  const protocol = async (node: ClusterNode) => {
    process.once('SIGTERM', async () => {
      await node.close()
      process.kill(process.pid, 'SIGTERM')
    })
  }
  await simulateAsync({ peers: 2, protocol }, async (world) => {
    const seen = typesOf(world)
    world.as(1, () => process.kill(process.pid, 'SIGTERM'))
    await world.sleep(1_000)
    expect([seen, world.alive(1), world.node(2).isClosing]).toEqual([
      ['closed', 'crashed'],
      false,
      false,
    ])
  })
})

it('owns the Subscription that a protocol resolves with', async () => {
  const ended = vi.fn()
  await simulateAsync(
    { peers: 1, protocol: async () => new Subscription(ended) },
    async (world) => {
      await world.as(1, (node) => node.close())
      await world.sleep(0)
      expect(ended).not.toHaveBeenCalled()
      world.restart(1)
      expect(ended).toHaveBeenCalledOnce()
    },
  )
})
