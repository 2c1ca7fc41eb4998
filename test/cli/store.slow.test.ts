/** `rx-cluster store`, against three replicas of this process. */
import { type ClusterNode, createNode } from '../../src/index.ts'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MAIN, RunningCommand, command, commandHere, directory } from './command.ts'
import { fileStorage, openStore } from '../../src/raft.ts'
import { filter, firstValueFrom, share } from 'rxjs'
import type { ReplicatedStore } from '../../src/raft.ts'
import { join } from 'node:path'
import { localConfig } from '../../examples/local-config.ts'
import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { spawnSync } from 'node:child_process'
import { text } from 'node:stream/consumers'

const MEMBERS = [1, 2, 3]
const AS = ['--as', '4']

let files: Awaited<ReturnType<typeof directory>>
let config = ''
const nodes: ClusterNode[] = []
const stores: ReplicatedStore[] = []

beforeAll(async () => {
  const content = await localConfig('store-command', 4)
  files = await directory({ 'c.json': content })
  config = join(files.path, 'c.json')
  for (const pid of MEMBERS) {
    const node = await createNode(content, pid)
    nodes.push(node)
    const storage = fileStorage(join(files.path, `${pid}`))
    stores.push(openStore(node, { group: 'store', members: MEMBERS, storage }))
  }
  const [first] = stores as [ReplicatedStore]
  await firstValueFrom(first.replica.status.pipe(filter(({ leader }) => leader !== undefined)))
}, 30_000)

afterAll(async () => {
  await Promise.all(nodes.map((node) => node.close()))
  await files[Symbol.asyncDispose]()
})

const store = (name: string, ...args: string[]) => command('store', name, config, ...args, ...AS)
const storeHere = (name: string, ...args: string[]) =>
  commandHere('store', name, config, ...args, ...AS)

describe('rx-cluster store', { timeout: 60_000 }, () => {
  it('writes, reads, lists and removes keys', async () => {
    expect(await store('put', 'a/1', '{"state":"new"}')).toMatchObject({
      code: 0,
      out: 'revision 1',
    })
    expect(await store('put', 'a/2', 'text', '--json')).toMatchObject({ out: '{"revision":2}' })
    expect(await store('get', 'a/1')).toMatchObject({ code: 0, out: '{"state":"new"}' })
    const { out } = await store('list', 'a/')
    expect(out.split('\n')).toEqual(['       1  a/1  {"state":"new"}', '       2  a/2  text'])
    await store('delete', 'a/1')
    const missing = await store('get', 'a/1')
    expect(missing).toMatchObject({ code: 1, out: '', err: 'there is no key "a/1"\n' })
  })

  it('prints changes until it is ended', async () => {
    const watching = new RunningCommand('store', 'watch', config, 'w', '--json', ...AS)
    const [first] = stores as [ReplicatedStore]
    // Until the watcher is there, it misses changes.
    const writing = setInterval(() => first.put('w', Date.now()).subscribe(), 100)
    const line = await watching.line((one) => one.includes('"key":"w"'))
    clearInterval(writing)
    expect(JSON.parse(line)).toMatchObject({ type: 'put', key: 'w' })
    watching.child.kill('SIGINT')
    expect(await watching.ended).toMatchObject({ code: 0 })
  })

  it('shows every replica, and hands the leadership over', async () => {
    const { out } = await store('members', '--json')
    const rows = out.split('\n').map((line) => JSON.parse(line) as { pid: number; role?: string })
    expect(rows.map(({ pid }) => pid)).toEqual(MEMBERS)
    const leader = rows.find(({ role }) => role === 'leader')?.pid as number
    const next = (leader % 3) + 1
    expect(await store('transfer', `${next}`)).toMatchObject({ out: `node ${next} is the leader` })
    expect((await storeHere('transfer', '9')).err).toMatch(
      /^TRANSFER_FAILED: node 9 is not a voter/,
    )
  })

  it('saves all keys, and restores them where there are none', async () => {
    const file = join(files.path, 'backup.jsonl')
    await store('put', 'date', '{"$date":"2026-01-01T00:00:00.000Z"}')
    expect(await store('backup', file)).toMatchObject({ code: 0 })
    expect(await readFile(file, 'utf8')).toContain('{"key":"date","value":{"$date":"2026-')
    const refused = await store('restore', file)
    expect(refused).toMatchObject({ code: 1, err: expect.stringContaining('--overwrite') })
    await store('delete', 'date')
    const lock = stores[0]!.lock('job', { ttlMs: 60_000 }).pipe(share())
    const holding = lock.subscribe()
    await firstValueFrom(lock)
    expect(await store('restore', file, '--overwrite')).toMatchObject({
      code: 0,
      err: expect.stringMatching(/^Warning: store "store": the locks that are currently held \("job"\).*\n$/m),
    })
    holding.unsubscribe()
    const table = (await storeHere('members')).out.trimEnd().split('\n')
    expect(new Set(table.map(({ length }) => length)).size).toBe(1)
    const [first] = stores as [ReplicatedStore]
    const entry = await firstValueFrom(first.get('date'))
    expect(entry?.value).toEqual(new Date('2026-01-01'))
  })

  it.each([
    ['-', '-'],
    ['/dev/stdout', '/dev/stdin'],
    ['/dev/fd/1', '/dev/fd/0'],
  ])('sends nothing but the backup to %s, and restores it from %s', async (output, input) => {
    await firstValueFrom(stores[0]!.put('piped', output))
    const saved = await store('backup', output)
    expect(saved).toMatchObject({ code: 0, err: expect.stringContaining(' saved') })
    await firstValueFrom(stores[0]!.delete('piped'))
    const restoring = new RunningCommand('store', 'restore', config, input, '--overwrite', ...AS)
    restoring.child.stdin.end(saved.out)
    expect(await restoring.ended).toMatchObject({ code: 0 })
    expect((await firstValueFrom(stores[0]!.get('piped')))?.value).toBe(output)
  })

  it('fails a backup whose reader has left', async () => {
    const saving = new RunningCommand('store', 'backup', config, '-', ...AS)
    const err = text(saving.child.stderr)
    saving.child.stdout.destroy()
    expect(await once(saving.child, 'exit')).toEqual([1, null])
    expect(await err).toContain('the reader has closed the pipe')
  })

  it('recovers a folder to the standard output, and states a bad target once', async () => {
    const folder = join(files.path, 'alone')
    const alone = openStore(nodes[0]!, {
      group: 'alone',
      members: [1],
      storage: fileStorage(folder),
    })
    await firstValueFrom(alone.put('a', 1))
    await alone.close()
    const { out, err } = await command('store', 'recover', folder, '--backup', '-')
    expect(out.split('\n').slice(1)).toEqual(['{"key":"a","value":1}'])
    expect(err).toContain('The log was kept up to entry')
    const inside = await commandHere('store', 'recover', folder, '--to', join(folder, 'new'))
    expect(inside.err.match(/expected a path outside/g)).toHaveLength(1)
  })

  it('names the config when the members do not know the node to add', async () => {
    const { peers, ...rest } = JSON.parse(await readFile(config, 'utf8')) as { peers: object[] }
    const [added] = (await localConfig('added', 1)).peers
    const extended = join(files.path, 'extended.json')
    await writeFile(extended, JSON.stringify({ ...rest, peers: [...peers, { ...added, pid: 5 }] }))
    const node = await createNode(extended, 5)
    try {
      const storage = fileStorage(join(files.path, '5'))
      openStore(node, { group: 'store', members: [...MEMBERS, 5], storage })
      expect(await commandHere('store', 'member', 'add', extended, '5', ...AS)).toMatchObject({
        code: 1,
        err: expect.stringMatching(/^CHANGE_FAILED: .*\n.*must have loaded a config/m),
      })
    } finally {
      await node.close()
    }
  })

  it('saves 6,000 keys', async () => {
    const keys = Array.from({ length: 6_000 }, (_, index) => `many/${index}`).sort()
    for (let at = 0; at < keys.length; at += 100) {
      const then = keys.slice(at, at + 100).map((put) => ({ put, value: 1 }))
      await firstValueFrom(stores[0]!.transact({ then }))
    }
    const file = join(files.path, 'large.jsonl')
    expect(await store('backup', file)).toMatchObject({ code: 0 })
    const lines = (await readFile(file, 'utf8'))
      .split('\n')
      .filter((line) => line.includes('many/'))
    expect(lines.map((line) => JSON.parse(line))).toEqual(keys.map((key) => ({ key, value: 1 })))
  })

  it('lists keys that take several pages', async () => {
    const keys = ['page/1', 'page/2', 'page/3']
    for (const key of keys) await firstValueFrom(stores[0]!.put(key, 'x'.repeat(600_000)))
    expect((await storeHere('list', 'page/')).out.match(/page\/\d/g)).toEqual(keys)
  })

  it('finds the only replica among twelve running nodes', async () => {
    const content = await localConfig('many-nodes', 13)
    await using other = await directory({ 'c.json': content })
    const all = await Promise.all(
      Array.from({ length: 12 }, (_, at) => createNode(content, at + 1)),
    )
    const received: unknown[] = []
    for (const node of all) node.inbox.subscribe(({ msg }) => received.push(msg))
    try {
      const storage = fileStorage(join(other.path, 'data'))
      await firstValueFrom(
        openStore(all[11]!, { group: 'store', members: [12], storage }).put('a', 7),
      )
      const result = await commandHere(
        'store',
        'get',
        join(other.path, 'c.json'),
        'a',
        '--as',
        '13',
      )
      expect([result.out, received]).toEqual(['7\n', []])
    } finally {
      await Promise.all(all.map((node) => node.close()))
    }
  })

  it('says that an unanswered write may take effect, and refuses a directory at once', async () => {
    const silent = ['--group', 'other', '--timeout', '50']
    expect((await storeHere('put', 'a', '1', ...silent)).err).toContain('may still take effect')
    expect((await storeHere('backup', files.path, ...silent)).err).toContain('it is a directory')
  })

  it('escapes a listing, and gives a pipe the exact value', async () => {
    await store('put', 'esc\u009B', 'a\n\u001B[2Jb')
    expect((await store('list', 'esc')).out).toMatch(
      /^[ \d]{8,} {2}esc\\u009b {2}a\\n\\u001b\[2Jb$/,
    )
    expect((await store('get', 'esc\u009B')).out).toBe('a\n\u001B[2Jb')
  })

  it('refuses broken JSON unless it is quoted, and an integer that it would round', async () => {
    expect(await store('put', 'typo', '"{everyMs:5000}"')).toMatchObject({ code: 0, err: '' })
    expect(await store('put', 'typo', '{everyMs:1}')).toMatchObject({
      code: 2,
      err: expect.stringMatching(/malformed JSON.*column 2.*double quotes/),
    })
    for (const text of ['{"max":5', '[1,', '"open', `'{"max":5}'`]) {
      expect(await store('put', 'typo', text)).toMatchObject({ code: 2 })
    }
    expect(await store('put', 'typo', '1234567890123456789')).toMatchObject({
      code: 1,
      err: expect.stringContaining('$bigint'),
    })
    expect((await firstValueFrom(stores[0]!.get('typo')))?.value).toBe('{everyMs:5000}')
  })

  it.runIf(process.platform === 'linux')('refuses a value that is not UTF-8', () => {
    const script = `"$0" "$1" store put "$2" key "$(printf 'caf\\351')" --as 4`
    const { status, stderr } = spawnSync('sh', ['-c', script, process.execPath, MAIN, config])
    expect([status, `${stderr}`]).toEqual([
      2,
      expect.stringContaining('argument 5 is not UTF-8 text'),
    ])
  })

  it('says what is missing where nothing answers', async () => {
    const { code, err } = await store('get', 'a', '--group', 'other', '--timeout', '500')
    expect(code).toBe(1)
    expect(err).toContain('no replica of the group "other" answered within 500 ms')
    expect(await command('store', 'get', config, 'a')).toMatchObject({
      code: 2,
      err: expect.stringContaining('--as <pid>'),
    })
  })
})
