/** A store with default options is full before its members' heaps are. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { firstValueFrom as first } from 'rxjs'
import { expect, it, onTestFinished } from 'vitest'
import { localConfig } from '../../../../examples/local-config.ts'
import { Program } from '../../../../tools/harness/program.js'
import { tempFolder } from '../../../../tools/harness/temp-folder.js'
import { createNode } from '../../../../src/index.ts'
import { type Store, connectStore, restoreStore } from '../../../../src/raft.ts'
import { StoreClient } from '../../../../src/raft/store/client/store-client.ts'
import { failure, unversioned } from '../../backup/local-group.ts'

const MEMBER = fileURLToPath(new URL('heap-member.js', import.meta.url))
const VALUE = 'x'.repeat(1_000)
const DAY_MS = 86_400_000
const LONG = { timeout: 300_000 }
const FULL = failure('STORE_FULL', '--max-old-space-size, or raise its maxStoreBytes')

async function groupOf(members: number[], heapMib: number) {
  const [config, folder] = [await localConfig('heap', 4), tempFolder()]
  const start = (pid: number, mib = heapMib) => {
    const setup = JSON.stringify([config, pid, members, join(folder, `${pid}`)])
    const program = new Program([process.execPath, `--max-old-space-size=${mib}`, MEMBER, setup])
    onTestFinished(async () => void (await program.kill()))
    const call = async (...args: unknown[]) => {
      program.child.stdin.write(`${JSON.stringify(args)}\n`)
      return JSON.parse(await program.nextLine())
    }
    return Object.assign(program, { call })
  }
  const node = await createNode(config, 4)
  onTestFinished(() => node.close())
  return { start, file: join(folder, 'backup'), store: connectStore(node, { group: 'g', members }) }
}

/** Writes batches of 100 keys, four at a time, until each writer is refused. Returns how many were written. */
async function fill(store: Store, prefix: string, options = {}) {
  let [next, written] = [0, 0]
  const write = async () => {
    for (;;) {
      await store.transact({ then: Array.from({ length: 100 }, () => ({ put: `${prefix}${next++}`, value: VALUE, ...options })) })
      written += 100
    }
  }
  await Promise.all([1, 2, 3, 4].map(() => expect(write()).rejects.toMatchObject(FULL)))
  return written
}

it('three members in 256 MiB refuse to grow, keep serving, and catch up from a snapshot', LONG, async () => {
  const { start, store } = await groupOf([1, 2, 3], 256)
  const members = [start(1), start(2), start(3)]
  await members[0]!.call('state')
  const early = await fill(store, 'old/')
  expect(early).toSatisfy((count) => count > 50_000 && count < 62_000)
  expect((await store.get('old/0'))?.value).toBe(VALUE)
  expect(await store.withLock('job', async () => 'done')).toBe('done')
  await store.put('old/0', 'shorter')
  // This member holds a full state of its own while it loads the leader's.
  await members[2]!.call('snapshot')
  await members[2]!.kill()
  await store.deletePrefix('old/', { atomic: false })
  await expect.poll(() => first(store.put('again', 1)).catch(() => undefined), { timeout: 20_000 }).toBeDefined()
  const written = await fill(store, 'new/')
  for (const member of members.slice(0, 2)) await member.call('snapshot')
  members[2] = start(3)
  const states = await Promise.all(members.map((member) => member.call('state')))
  expect(states).toEqual(members.map(() => ({ count: written + 1, hash: states[0].hash, leases: 0 })))
  // The new leader refuses too.
  await members[2].call('lead')
  await expect(store.put('more', VALUE)).rejects.toMatchObject(FULL)
})

it('the leases of a rewritten key fill a store too, and then only locks and lease() get new ones', LONG, async () => {
  const { start, store } = await groupOf([1], 64)
  const member = start(1)
  let count = 0
  const rewrite = () => Promise.allSettled(Array.from({ length: 1_000 }, (_, at) => store.put(`k/${at}`, 1, { ttlMs: DAY_MS + count++ })))
  while ((await rewrite()).every(({ status }) => status === 'fulfilled')) expect(count).toBeLessThan(50_000)
  const { leases } = await member.call('state')
  expect(await rewrite()).toMatchObject(Array.from({ length: 1_000 }, () => ({ reason: FULL })))
  expect(await member.call('state')).toMatchObject({ leases })
  expect(await first(store.lease(60_000))).toHaveProperty('lease')
  expect(await store.withLock('job', async () => 'done')).toBe('done')
})

it('restores 80,000 keys of 1 kB in 256 MiB, and is then full', LONG, async () => {
  const { start, store, file } = await groupOf([1], 256)
  const member = start(1)
  writeFileSync(file, unversioned(80_000, VALUE))
  expect(await member.call('restore', file)).toMatchObject({ keys: 80_000 })
  await expect.poll(() => first(store.put(`more/${Math.random()}`, 1)).catch((error) => error)).toMatchObject(FULL)
})

it.each([{}, { ttlMs: DAY_MS }])('restores the backup of a store that is full of keys with %j', LONG, async (options) => {
  const [source, target] = [await groupOf([1], 96), await groupOf([1], 96)]
  const [saving, restoring] = [source.start(1), target.start(1)]
  const keys = await fill(source.store, 'k/', options)
  expect(await saving.call('backup', source.file)).toMatchObject({ keys })
  expect(await restoring.call('restore', source.file)).toMatchObject({ keys })
  // Undoing a mistake needs room too, although the store is full again.
  await source.store.delete('k/0')
  await fill(source.store, 'more/')
  expect(await restoreStore(source.store, source.file, { overwrite: true })).toMatchObject({ keys })
  expect((await source.store.get('k/0'))?.value).toBe(VALUE)
})

it('a restore that has died does not open a full store to other writers', LONG, async () => {
  const { start, store } = await groupOf([1], 96)
  start(1)
  await fill(store, 'k/')
  const access = StoreClient.accessOf(store as never)
  await first(access.upkeep({ type: 'restore-begin', floor: 1, ttlMs: 600_000 }))
  await expect.poll(() => first(store.put('other', 1)).catch(() => undefined), { timeout: 20_000 }).toBeDefined()
  expect(await fill(store, 'more/')).toBeLessThan(5_000)
})

it('only the leader decides, and a follower with a smaller heap warns', LONG, async () => {
  const { start, store } = await groupOf([1, 2], 512)
  const [large, small] = [start(1), start(2, 96)]
  await large.call('state')
  await large.call('lead')
  for (let at = 0; at < 23_000; at += 100) {
    await store.transact({ then: Array.from({ length: 100 }, (_, more) => ({ put: `k/${at + more}`, value: VALUE })) })
  }
  await small.until(() => small.err.includes('heap of 96 MiB') || undefined)
  expect(large.err).not.toContain('heap')
  await small.call('state')
  await small.call('lead')
  await expect(store.put('more', 1)).rejects.toMatchObject(FULL)
  expect(await small.call('state')).toMatchObject({ count: 23_000 })
})
