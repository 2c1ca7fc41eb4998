/** Runs the commands and programs of the pages on backups and a lost majority, in one cluster. */
import { type ChildProcess, execFile, fork } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { firstValueFrom as first } from 'rxjs'
import { afterAll, expect, it, vi } from 'vitest'
import { textOf } from '../../docs/documents.ts'
import { createNode } from '../../../src/index.ts'
import { connectStore } from '../../../src/raft.ts'
import { MAIN, directory } from '../../cli/command.ts'
import { contentOf, unversioned } from './local-group.ts'

vi.setConfig({ testTimeout: 180_000 })

const MEMBERS = [1, 2, 3]
const folder = await directory()
const cwd = folder.path
const peers = [...MEMBERS, 9, 1000].map((pid) => ({
  pid,
  endpoint: `ipc://${cwd}/${pid}`,
  ...(pid === 1000 ? { occasional: true } : {}),
}))
writeFileSync(join(cwd, 'cluster.json'), JSON.stringify({ peers }))
const node = await createNode({ peers }, 9)
const connect = () => connectStore(node, { group: 'store', members: MEMBERS })
const running = new Map<number, ChildProcess>()
let onApplied: ((pid: number, command: string, role: string) => void) | undefined

function start(...pids: number[]) {
  for (const pid of pids) {
    const child = fork(new URL('member.mjs', import.meta.url), [`${pid}`], {
      cwd,
      execArgv: [],
      stdio: 'ignore',
    })
    child.on('message', ({ command, role }: Record<string, string>) =>
      onApplied?.(pid, command!, role!),
    )
    running.set(pid, child)
  }
}

async function kill(...pids: number[]) {
  for (const pid of pids)
    if (running.get(pid)?.kill('SIGKILL')) await once(running.get(pid)!, 'exit')
}

const LOST_MAJORITY = 'backup#Recovering from a lost majority'

function blocksOf(page: string, language: string) {
  // The sections about backups end where those about repairs begin.
  const [text = ''] = textOf(`store/${page}`).split('\n## Replacing a disk')
  return [...text.matchAll(/```(\w*)\n(.*?)```/gs)]
    .filter(([, info]) => info === language)
    .map((match) => match[2]!)
}

const sh = (script = '') =>
  promisify(execFile)(
    'sh',
    ['-ec', script.replaceAll('npx rx-cluster', 'exec "$0" "$1"'), process.execPath, MAIN],
    { cwd },
  )
const refusal = (text: string) => ({ code: 1, stderr: expect.stringContaining(text) })

afterAll(async () => {
  await kill(...MEMBERS)
  await node.close()
  await folder[Symbol.asyncDispose]()
})

it('backs up and restores', async () => {
  const [save, merge, restore, ...rest] = blocksOf('backup', 'sh')
  expect(rest).toEqual([])
  start(...MEMBERS)
  const store = connect()
  await first(store.put('a', 'saved'))
  expect((await sh(save)).stdout).toBe('1 key saved at revision 1\n')
  await first(store.put('a', 'mistake'))
  await first(store.put('b', 'later'))
  await expect(sh(`ulimit -f 0; ${save}`)).rejects.toMatchObject(
    refusal('cannot write store.jsonl'),
  )
  await sh(merge)
  expect(await contentOf(store)).toEqual({ a: 'saved', b: 'later' })
  const { token } = await first(store.lock('job', { ttlMs: 60_000 }))

  await kill(...MEMBERS)
  rmSync(join(cwd, 'data'), { recursive: true })
  start(...MEMBERS)
  await expect(first(store.get('a'))).rejects.toMatchObject({ code: 'GROUP_REPLACED' })
  expect((await sh(restore)).stdout).toBe('1 key restored\n')
  const next = connect()
  expect(await contentOf(next)).toEqual({ a: 'saved' })
  expect((await first(next.lock('job', { ttlMs: 60_000 }))).token).toBeGreaterThan(token)
})

it('keeps the backups of the nightly job while the store is down or empty', async () => {
  const [nightly] = blocksOf('backup', 'text')[0]!.split('\n')
  const job = `"$0" "$1" ${nightly!.replace('rx-cluster store backup', 'store backup --timeout 3000')}`
  const backups = () =>
    readdirSync(cwd).flatMap((name) => (name.startsWith('store.jsonl') ? [readFileSync(join(cwd, name))] : []))
  await sh(job)
  const saved = backups()
  // The backup, its compressed copy, and the kept backup of the former group.
  expect(saved).toHaveLength(3)
  await kill(...MEMBERS)
  await expect(sh(job)).rejects.toMatchObject(refusal('--local'))
  await sh('mv data data.kept')
  start(...MEMBERS)
  await first(connect().list(''))
  await expect(sh(job)).rejects.toMatchObject(refusal('the store is empty'))
  expect(backups()).toEqual(saved)
  await kill(...MEMBERS)
  await sh('rm -r data; mv data.kept data')
  start(...MEMBERS)
})

it('backs up and restores from a program', async () => {
  const program = `
    import { createNode } from 'rx-cluster/index'
    import { connectStore, fileStorage, openReplica } from 'rx-cluster/raft'
    const node = await createNode('cluster.json', 1000)
    const store = connectStore(node, { group: 'store', members: [1, 2, 3] })
    const machine = { initial: () => ({}), apply: () => 0 }
    const replica = openReplica(node, { group: 'c', members: [1000], storage: fileStorage('c'), machine })
    ${blocksOf('backup', 'js').join('')}
    await node.close()`
  writeFileSync(
    join(cwd, 'app.mjs'),
    program.replaceAll(/rx-cluster\/(\w+)/g, `${new URL('../../../dist/', import.meta.url)}$1.js`),
  )
  expect((await sh('"$0" app.mjs')).stdout).toMatch(/^saved 1 keys of revision \d{16}\n$/)
  expect(readdirSync(join(cwd, 'restored')).sort()).toEqual(['1', '2', '3'])
})

it('recovers from a lost majority', async () => {
  const [save, inspect, recover, toBackup, move, list, ...rest] = blocksOf(LOST_MAJORITY, 'sh')
  expect(rest).toEqual([])
  const store = connect()
  // Without member 1, a write needs the survivor. The second write tells it that the first is committed.
  await kill(1)
  await first(store.put('b', 'latest'))
  await first(store.put('b', 'latest'))
  await kill(2)
  for (const pid of '12') rmSync(join(cwd, 'data', pid), { recursive: true })
  expect((await sh(save)).stdout).toContain('2 keys saved')
  await expect(sh(recover)).rejects.toMatchObject(refusal('a running replica is using data/3'))
  await kill(3)
  const [shown] = blocksOf(LOST_MAJORITY, '')
  expect((await sh(inspect)).stdout.replaceAll(/\d+/g, 'N')).toBe(shown!.replaceAll(/\d+/g, 'N'))
  await expect(sh(`ulimit -f 8; ${recover}`)).rejects.toMatchObject(refusal('cannot write'))
  expect(readdirSync(join(cwd, 'recovered'))).toEqual([])
  expect((await sh(recover)).stdout).toContain('unknown for entries 1 to')
  await sh(toBackup)
  expect(readFileSync(join(cwd, 'recovered.jsonl'), 'utf8')).toContain(
    '{"key":"b","value":"latest"}',
  )
  await sh(move)
  start(...MEMBERS)
  await expect(first(store.get('a'))).rejects.toMatchObject({ code: 'GROUP_REPLACED' })
  expect((await sh(list)).stdout).toMatch(/^\d+ {2}a {2}saved\n\d+ {2}b {2}latest\n$/)
})

it('serves nothing of a killed restore, and finishes the next one without its leader', async () => {
  const store = connect()
  writeFileSync(join(cwd, 'large.jsonl'), unversioned(30_000))
  const restore = () =>
    sh('npx rx-cluster store restore cluster.json large.jsonl --overwrite --timeout 60000')
  const killed = restore()
  onApplied = (_, command) => command === 'restore-keys' && killed.child.kill('SIGKILL')
  await expect(killed).rejects.toMatchObject({ signal: 'SIGKILL' })
  expect(await first(store.list('k/'))).toEqual([])
  await first(store.put('barrier', 1))
  let hasBegun = false
  onApplied = (pid, command, role) => {
    if (role !== 'leader') return
    hasBegun ||= command === 'restore-begin'
    if (!hasBegun || command !== 'restore-keys') return
    onApplied = undefined
    running.get(pid)!.kill('SIGKILL')
  }
  expect((await restore()).stdout).toBe('30,000 keys restored\n')
  expect(onApplied).toBeUndefined()
  expect(await first(store.list('k/'))).toHaveLength(30_000)
})
