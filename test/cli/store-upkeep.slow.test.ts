/** `store compact` and `store delete --prefix`, against three replicas of this process. */
import { expect, it, onTestFinished } from 'vitest'
import { commandHere, directory } from './command.ts'
import { fileStorage, openStore } from '../../src/raft.ts'
import { readdirSync } from 'node:fs'
import { createNode } from '../../src/index.ts'
import { firstValueFrom as first } from 'rxjs'
import { join } from 'node:path'
import { localConfig } from '../../examples/local-config.ts'

const members = [1, 2, 3]

async function cluster() {
  const content = await localConfig('store-upkeep', 4)
  const files = await directory({ 'c.json': content })
  const nodes = await Promise.all(members.map((pid) => createNode(content, pid)))
  onTestFinished(async () => {
    await Promise.all(nodes.map((node) => node.close()))
    await files[Symbol.asyncDispose]()
  })
  const folder = (pid: number) => join(files.path, `${pid}`)
  const stores = nodes.map((node) =>
    openStore(node, { group: 'store', members, storage: fileStorage(folder(node.pid)) }),
  )
  const run = async (name: string, ...args: string[]) => {
    const ended = await commandHere('store', name, join(files.path, 'c.json'), ...args, '--as', '4')
    return { ...ended, code: ended.code ?? 0 }
  }
  const filesOf = (pid: number) => readdirSync(folder(pid))
  return { nodes, stores, store: stores[0]!, run, filesOf }
}

it('deletes a prefix, and the empty one only by force', async () => {
  const { store, run } = await cluster()
  const keys = async () => (await first(store.list(''))).map(({ key }) => key)
  for (const key of ['a/1', 'a/2', 'ab', 'b']) await first(store.put(key, 1))
  expect(await run('delete', 'a/', '--prefix')).toMatchObject({
    code: 0,
    out: '2 keys removed, revision 6\n',
  })
  expect(await run('delete', '', '--prefix')).toMatchObject({
    code: 1,
    err: expect.stringContaining('--force'),
  })
  expect(await keys()).toEqual(['ab', 'b'])
  const { out } = await run('delete', '', '--prefix', '--force', '--json')
  expect(JSON.parse(out)).toEqual({ revision: 8, deleted: 2 })
  expect(await keys()).toEqual([])
})

it('says on stderr that a key to delete does not exist, and leaves a lock of that name', async () => {
  const { store, run } = await cluster()
  await first(store.put('a', 1))
  expect(await run('delete', 'a')).toEqual({ code: 0, out: 'revision 2\n', err: '' })
  await store.withLock('job', async () => {
    const err = expect.stringMatching(/^there is no key "job"\. .* only by its holder, or when it expires/)
    expect(await run('delete', 'job')).toEqual({ code: 0, out: 'revision 3\n', err })
    expect(await run('delete', 'job', '--json')).toEqual({ code: 0, out: '{"revision":3}\n', err })
  })
  expect(await run('delete', '')).toMatchObject({ code: 1, err: expect.stringContaining('delete') })
})

it('frees the log of every replica, and names one that is down', async () => {
  const { nodes, stores, store, run, filesOf } = await cluster()
  for (let at = 0; at < 12; at++) await first(store.put('key', new Uint8Array(100_000).fill(at)))
  for (const one of stores) await first(one.get('key'))
  for (const pid of members) expect(filesOf(pid)).toContain('log-00000001')
  const { code, out } = await run('compact', '--json')
  const lines = out.trim().split('\n')
  expect([code, ...lines.map((line) => JSON.parse(line).pid)]).toEqual([0, ...members])
  for (const pid of members) {
    expect(filesOf(pid)).toContain('snapshot')
    expect(filesOf(pid)).not.toContain('log-00000001')
  }
  expect(((await first(store.get('key')))!.value as Uint8Array)[0]).toBe(11)
  await nodes[2]!.close()
  expect(await run('compact')).toMatchObject({
    code: 1,
    out: expect.stringMatching(/^node 1: .* bytes\nnode 2: .* bytes\n$/),
    err: expect.stringContaining('node 3 was not compacted'),
  })
})
