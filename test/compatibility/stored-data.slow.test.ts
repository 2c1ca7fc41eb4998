/** The replica folders and the backups of earlier releases open with every value. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { firstValueFrom as first, take, toArray } from 'rxjs'
import { describe, expect, it, onTestFinished } from 'vitest'
import { releasesSince } from '../../tools/checks/upgrade/releases.js'
import { localConfig } from '../../examples/local-config.ts'
import { type ClusterNode, createNode } from '../../src/index.ts'
import { fileStorage, openReplica, openStore, restoreReplica, updateOnce } from '../../src/raft.ts'
import type { StoreReplica } from '../../src/raft/store/server/store-machine.ts'
import { command, directory } from '../cli/command.ts'
import { VALUES, fixture } from './fixtures.ts'
import { FINGERPRINTS, REQUEST_IDS, addOne } from './fixtures/orders.js'

const entriesOf = (part: string, from: number) =>
  Object.entries({ ...VALUES, leased: part }).map(([name, value], index) => ({
    key: `${part}/${name}`,
    value,
    created: from + index,
    revision: from + index,
    ...(name === 'leased' ? { lease: expect.any(Number) } : {}),
  }))

const ENTRIES = [
  { key: 'changed', value: 2, created: 8, revision: 17 },
  ...entriesOf('snapshot', 1),
  ...entriesOf('tail', 10),
].toSorted((a, b) => (a.key < b.key ? -1 : 1))
const PERMANENT = ENTRIES.filter((entry) => !('lease' in entry))

const RELEASES = releasesSince('0.2.0')
const LIST = {
  initial: () => ({ items: [] as unknown[] }),
  apply: ({ items }: { items: unknown[] }, item: unknown) => items.push(item),
}

async function unpack(release: string) {
  const config = await localConfig('fixture', 5)
  const folder = await directory({ 'cluster.json': config })
  execFileSync('tar', ['-xzf', fixture(`${release}/replicas.tar.gz`), '-C', folder.path])
  const nodes: ClusterNode[] = []
  const close = () => Promise.all(nodes.splice(0).map((node) => node.close()))
  onTestFinished(async () => {
    await close()
    await folder[Symbol.asyncDispose]()
  })
  const open = async (group: string, pid: number, members: number[]) => {
    const node = await createNode(config, pid)
    nodes.push(node)
    return [
      node,
      { group, members, storage: fileStorage(join(folder.path, `${group}-${pid}`)) },
    ] as const
  }
  return { open, close, path: folder.path, config: join(folder.path, 'cluster.json') }
}

it.each(RELEASES)(
  'opens a store of %s with its snapshot, log tail, member change and leases, and reopens it',
  async (release) => {
    const { open, close } = await unpack(release)
    const openAll = () =>
      Promise.all(
        [2, 3, 4].map(async (pid) =>
          openStore(...(await open('store', pid, pid === 4 ? [1, 2, 3, 4] : [1, 2, 3]))),
        ),
      )
    const stores = await openAll()
    const lists = await Promise.all(stores.map((store) => first(store.list(''))))
    expect(lists).toMatchObject([ENTRIES, ENTRIES, ENTRIES])
    // The log of 0.11.0 has a renewal of the older lease, which therefore expires last.
    const expired = release === '0.11.0' ? ['tail', 'snapshot'] : ['snapshot', 'tail']
    for (const store of stores) {
      await expect
        .poll(() => store.replica.status.value.voters, { timeout: 20_000 })
        .toEqual([2, 3, 4])
      // The holder of the leases is gone, so they expire.
      expect(await first(store.watch('', { from: 10 }).pipe(take(11), toArray()))).toMatchObject([
        ...entriesOf('tail', 10),
        { type: 'put', key: 'changed', value: 2, revision: 17 },
        { type: 'delete', key: 'deleted', revision: 18 },
        { type: 'delete', key: `${expired[0]}/leased`, revision: 19 },
        { type: 'delete', key: `${expired[1]}/leased`, revision: 20 },
      ])
    }
    await first(stores[0]!.put('upgraded', true))
    await first(stores[0]!.replica.snapshot())
    await Promise.all(stores.map((store) => store.close()))
    await close()
    for (const store of await openAll()) {
      const added = { key: 'upgraded', value: true, revision: 21 }
      expect(await first(store.list(''))).toMatchObject([...PERMANENT, added])
    }
  },
)

it.each(
  releasesSince('0.7.0').flatMap((release) => [
    ['closed', release],
    ['crashed', release],
  ]),
)('lets the keys in a %s folder of %s expire', async (name, release) => {
  const { open, path } = await unpack(release)
  execFileSync('tar', ['-xzf', fixture(`${release}/expiring.tar.gz`), '-C', path])
  const [node, options] = await open('store', 1, [1])
  const store = openStore(node, { ...options, storage: fileStorage(join(path, name)) })
  const keys = async () => (await first(store.list(''))).map(({ key }) => key)
  const lasting = ['snapshot/kept', 'snapshot/long', 'tail/kept', 'tail/long']
  expect(await keys()).toEqual([...lasting, 'snapshot/short', 'tail/short'].toSorted())
  await expect.poll(keys, { timeout: 20_000 }).toEqual(lasting)
  expect(await first(store.get('tail/long'))).toMatchObject({ lease: expect.any(Number) })
})

it.each([
  ['closed', '0.16.0-dev', 0],
  ['crashed', '0.16.0-dev', 2],
  ['closed', '0.16.0', 0],
  ['crashed', '0.16.0', 2],
])('ends only the marked empty leases in a %s folder of store version 4 (%s)', async (name, source, held) => {
  const { open, path } = await unpack('0.16.0')
  execFileSync('tar', ['-xzf', fixture(`${source}/sessions.tar.gz`), '-C', path])
  const [node, options] = await open('store', 1, [1])
  const store = openStore(node, { ...options, storage: fileStorage(join(path, name)) })
  const replica = store.replica as StoreReplica
  const sessions = ['snapshot', 'tail'].map((key) => ({ key, value: 'latest' }))
  expect(await first(store.list(''))).toMatchObject(sessions)
  expect([replica.version, replica.state.leases.size]).toEqual([4, 4 + held])
  // The clock entries of a later leader let ten minutes pass.
  for (const atMs of [0, 0, 600_000]) await first(replica.upkeep({ type: 'time', leader: 1e9, atMs }))
  expect(replica.state.leases.size).toBe(2 + held)
  expect(await first(store.list(''))).toMatchObject(sessions)
})

describe.each(releasesSince('0.12.0'))('the markers of updateOnce of %s', (release) => {
  it.each(['closed', 'crashed'])('stop repeats in a %s folder until they expire', async (name) => {
    const { open, path } = await unpack(release)
    execFileSync('tar', ['-xzf', fixture(`${release}/markers.tar.gz`), '-C', path])
    const [node, options] = await open('store', 1, [1])
    const store = openStore(node, { ...options, storage: fileStorage(join(path, name)) })
    const markers = () => first(store.list('done/'))
    expect(await markers()).toHaveLength(10)
    await expect.poll(markers, { timeout: 20_000 }).toHaveLength(8)
    for (const key of ['snapshot', 'tail']) {
      const order = (requestId: string) => updateOnce(store, { key, requestId }, addOne)
      for (const id of REQUEST_IDS) expect(await order(id)).toEqual({ isRepeat: true })
      expect(await order('short')).toEqual({ isRepeat: false, value: 6 })
    }
  })
})

describe.each(releasesSince('0.13.0'))('the fingerprints of updateOnce of %s', (release) => {
  it.each(['closed', 'crashed'])('tell a repeat from a reused id in a %s folder', async (name) => {
    const { open, path } = await unpack(release)
    execFileSync('tar', ['-xzf', fixture(`${release}/fingerprints.tar.gz`), '-C', path])
    const [node, options] = await open('store', 1, [1])
    const store = openStore(node, { ...options, storage: fileStorage(join(path, name)) })
    for (const key of ['snapshot', 'tail']) {
      for (const [requestId, written] of Object.entries(FINGERPRINTS)) {
        const order = (fingerprint?: string) =>
          first(updateOnce(store, { key, requestId, fingerprint }, addOne))
        expect(await order(written)).toEqual({ isRepeat: true })
        expect(await order()).toEqual({ isRepeat: true })
        await expect(order('\ud801')).rejects.toThrow('another fingerprint')
      }
    }
  })
})

it.each(RELEASES)("opens the folder of an application's state machine of %s", async (release) => {
  const [node, options] = await (await unpack(release)).open('list', 1, [1])
  const replica = openReplica(node, { ...options, machine: LIST })
  await first(replica.propose('new'))
  expect(await first(replica.read(({ items }) => items))).toEqual([VALUES, 'tail', 'new'])
})

it.each(RELEASES.slice(1))('restores the backup of a replica of %s', async (release) => {
  const { open, path } = await unpack(release)
  const to = join(path, 'restored')
  await restoreReplica(fixture(`${release}/replica.backup`), { to, members: [1] })
  const [node, options] = await open('list', 1, [1])
  const storage = fileStorage(join(to, '1'))
  const replica = openReplica(node, { ...options, storage, machine: LIST })
  await first(replica.propose('new'))
  expect(await first(replica.read(({ items }) => items))).toEqual([VALUES, 'tail', 'new'])
})

it.each(RELEASES)('the folders of the store of %s name their format', async (release) => {
  const format = release === '0.2.0' ? 1 : 2
  const { path } = await unpack(release)
  for (const pid of [2, 3, 4]) {
    expect(readFileSync(join(path, `store-${pid}/identity`), 'utf8')).toContain(
      `"format":${format},`,
    )
  }
})

it.each(RELEASES)('restores the backup of a store of %s', async (release) => {
  const { open, config } = await unpack(release)
  const store = openStore(...(await open('store', 1, [1])))
  await first(store.list(''))
  const restored = await command(
    'store',
    'restore',
    config,
    fixture(`${release}/backup.jsonl`),
    '--as',
    '5',
  )
  expect(restored).toMatchObject({ code: 0 })
  expect(await first(store.list(''))).toMatchObject(
    PERMANENT.map(({ key, value }) => ({ key, value })),
  )
})

it('restores a backup of version 2, with its expiring keys and markers', async () => {
  const { open, config } = await unpack('0.16.0')
  const store = openStore(...(await open('store', 1, [1])))
  await store.list('')
  const restored = await command('store', 'restore', config, fixture('0.17.0-dev/expiring-backup.jsonl'), '--as', '5')
  expect(restored).toMatchObject({ code: 0, out: expect.stringContaining('14 keys restored; 1 key had expired') })
  for (const [key, value] of Object.entries(VALUES)) {
    expect((await store.get(`permanent/${key}`))?.lease).toBeUndefined()
    expect(await store.get(`permanent/${key}`)).toMatchObject({ value })
    expect(await store.get(`expiring/${key}`)).toMatchObject({ value, lease: expect.any(Number) })
  }
  expect(await updateOnce(store, { key: 'count', requestId: 'order' }, addOne)).toEqual({ isRepeat: true })
})
