import { type ChildProcess, fork, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { createRequire } from 'node:module'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { Logger } from '@nestjs/common'
import { createNode, synced } from 'rx-cluster'
import { ClusterClient, ClusterServer } from 'rx-cluster/nestjs'
import { firstValueFrom, tap } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
// @ts-ignore The harness is JavaScript without declarations.
import { freePorts } from '../../tools/harness/ports.js'
import { QUIET, outcomeOf } from './applications.ts'

Logger.overrideLogger(QUIET.logger)

it('fails no call in a rolling restart, and only its own when an instance is killed', async () => {
  const ports: number[] = await freePorts(3)
  const config = { peers: ports.map((port, pid) => ({ pid, endpoint: `tcp://127.0.0.1:${port}` })) }
  const node = await createNode(config, 0)
  onTestFinished(() => node.close())
  const client = new ClusterClient({ node, service: 'work', timeoutMs: 60_000 })
  const byPattern = new ClusterClient({ node, timeoutMs: 60_000 })
  const work = (caller = client) => firstValueFrom(caller.send('work', 0))
  const [answered, failures] = [new Set(), [] as unknown[]]
  const load = new AbortController()
  const callers = Array.from({ length: 8 }, async (_, index) => {
    while (!load.signal.aborted && failures.length === 0) {
      answered.add(await work(index % 2 ? client : byPattern).catch((error) => failures.push(error)))
    }
  })
  const instances = new Map<number, ChildProcess>()
  const start = async (pid: number) => {
    const args = [JSON.stringify({ config, pid })]
    const child = fork(new URL('instance.js', import.meta.url), args, { execArgv: [] })
    onTestFinished(() => void child.kill('SIGKILL'))
    instances.set(pid, child)
    await vi.waitUntil(() => answered.has(child.pid) || failures.length > 0, 60_000)
  }
  await Promise.all([start(1), start(2)])
  for (const [pid, child] of instances) {
    child.kill('SIGTERM')
    await once(child, 'exit')
    await start(pid)
  }
  load.abort()
  await Promise.all(callers)
  expect(failures).toEqual([])

  const kill = tap((pid: number) => process.kill(pid, 'SIGKILL'))
  const [killed, end] = await outcomeOf(client.send('hold', 0).pipe(kill))
  const message = expect.stringContaining('was unreachable for 5000 ms')
  expect(end).toMatchObject({ error: { code: 'PEER_DOWN', message } })
  const survivor = [...instances.values()].find(({ pid }) => pid !== killed)
  expect(new Set(await Promise.all(Array.from({ length: 20 }, () => work())))).toEqual(
    new Set([survivor?.pid]),
  )
}, 180_000)

it('routes the first event although a peer is silent', async () => {
  const ports: number[] = await freePorts(2)
  const silent = createServer((socket) => socket.resume().on('error', () => {})).listen(ports[1], '127.0.0.1')
  onTestFinished(() => void silent.close())
  await once(silent, 'listening')
  const node = await createNode({ peers: ports.map((port, pid) => ({ pid, endpoint: `tcp://127.0.0.1:${port}` })) }, 0)
  onTestFinished(() => node.close())
  const [server, paid, onSynced] = [new ClusterServer({ node, service: 'a' }), vi.fn(), vi.fn()]
  server.addHandler('paid', async () => paid(), true)
  server.listen(() => {})
  const syncing = synced(node).subscribe(onSynced)
  await firstValueFrom(new ClusterClient({ node }).emit('paid', 0))
  syncing.unsubscribe()
  expect([paid.mock.calls.length, onSynced.mock.calls.length]).toEqual([1, 0])
})

it('routes the first event although the start of the application blocks the event loop', async () => {
  const config = { peers: (await freePorts(2) as number[]).map((port, pid) => ({ pid, endpoint: `tcp://127.0.0.1:${port}` })) }
  const open = async (pid: number) => {
    const node = await createNode(config, pid)
    onTestFinished(() => node.close())
    return node
  }
  const [server, paid] = [new ClusterServer({ node: await open(1), service: 'a' }), vi.fn()]
  server.addHandler('paid', async () => paid(), true)
  await promisify(server.listen).call(server)
  const sent = firstValueFrom(new ClusterClient({ node: await open(0) }).emit('paid', 0))
  setImmediate(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_200))
  await sent
  expect(paid).toHaveBeenCalledOnce()
})

it('names a missing Nest package, which other entry points do not need', () => {
  const manifest = createRequire(import.meta.url).resolve('rx-cluster/package.json')
  const cwd = mkdtempSync(join(tmpdir(), 'without-nest-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  for (const name of ['dist', 'package.json']) {
    cpSync(join(dirname(manifest), name), join(cwd, name), { recursive: true })
  }
  for (const name of [
    'rxjs',
    ...Object.keys(JSON.parse(readFileSync(manifest, 'utf8')).dependencies),
  ]) {
    const link = join(cwd, 'node_modules', name)
    mkdirSync(dirname(link), { recursive: true })
    const nested = join(dirname(manifest), 'node_modules', name)
    symlinkSync(existsSync(nested) ? nested : resolve('node_modules', name), link)
  }
  const program = `for (const entry of ['', '/raft', '/discovery', '/testing']) await import('rx-cluster' + entry)
    await import('rx-cluster/nestjs').catch(({ message }) => console.log(message))`
  const { stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', program], { cwd })
  expect(`${stdout}`).toMatch(/Cannot find package '@nestjs\/\w+'/)
})
