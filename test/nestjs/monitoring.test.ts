/** What a Nest application sees of its calls and its node: counters, logs and health checks. */
import { promisify } from 'node:util'
import { Logger } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { type ClusterNode, memoryTransport, openNode } from 'rx-cluster'
import {
  CLUSTER_NODE,
  ClusterClient,
  ClusterHealthIndicator,
  ClusterModule,
  ClusterServer,
} from 'rx-cluster/nestjs'
import { NEVER, Subject, firstValueFrom, throwError } from 'rxjs'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { QUIET, loggedByNodes as logged, moduleOf, outcomeOf } from './applications.ts'

let nodes: ClusterNode[]
let transport: ReturnType<typeof memoryTransport>
const peers = [0, 1].map((pid) => ({ pid, endpoint: `inproc://monitored-${pid}` }))
const eventually = (check: () => void) => vi.waitFor(check, { timeout: 30_000, interval: 5 })
const clientOf = () => new ClusterClient({ node: nodes[0]!, service: 'a', timeoutMs: 50_000 })

async function serverOf(handlers: Record<string, () => unknown>, options = {}) {
  const server = new ClusterServer({ node: nodes[1]!, service: 'a', gracePeriod: 0, ...options })
  for (const [pattern, handler] of Object.entries(handlers)) {
    server.addHandler(pattern, async () => handler(), pattern === 'note')
  }
  await promisify(server.listen).call(server)
  return server
}

/** The counters that are not 0, by kind and name. */
function countsOf(pid: number) {
  const entries = (nodes[pid]!.stats().calls ?? []).map(
    ({ kind, name, running, waiting, succeeded, cancelled, errors }) => {
      const counts = Object.entries({
        running,
        waiting,
        succeeded,
        cancelled,
        ...Object.fromEntries(errors),
      })
      return [`${kind} ${name}`, Object.fromEntries(counts.filter(([, count]) => count !== 0))]
    },
  )
  return Object.fromEntries(entries)
}

beforeEach(() => {
  Logger.overrideLogger(QUIET.logger)
  logged.length = 0
  transport = memoryTransport({ microtask: queueMicrotask })
  nodes = peers.map(({ pid }) => openNode({ peers, closeTimeoutMs: 0 }, pid, { transport }))
})
afterEach(() => Promise.all(nodes.map((node) => node.close())))

it('counts each pattern at both ends, and unknown ones together', async () => {
  const server = await serverOf({
    sum: () => 1,
    fail: () => throwError(() => ({ code: 'GONE' })),
    hang: () => NEVER,
    idle: () => 0,
  })
  const client = clientOf()
  const hanging = client.send('hang', 0).subscribe()
  await firstValueFrom(client.send('sum', 0))
  for (const pattern of ['sum', 'fail', 'x', 'y']) await outcomeOf(client.send(pattern, 0))
  expect([0, 1].map((pid) => countsOf(pid)['request a/hang'])).toEqual([
    { running: 1 },
    { running: 1 },
  ])
  hanging.unsubscribe()
  const shared = { 'request a/sum': { succeeded: 2 }, 'request a/hang': { cancelled: 1 } }
  const failed = { REMOTE_ERROR: 1 }
  expect(countsOf(0)).toEqual({
    ...shared,
    'request a/fail': failed,
    'request a/x': failed,
    'request a/y': failed,
  })
  // The handler has no value yet, so it runs until the close cancels it.
  await server.close()
  await eventually(() =>
    expect(countsOf(1)).toEqual({
      ...shared,
      'request a/fail': { GONE: 1 },
      'request a/idle': {},
      'request a/_OTHER': { NOT_SERVED: 2 },
    }),
  )
})

it('counts events that run, wait, fail and are dropped at the close', async () => {
  const results: Subject<never>[] = []
  const server = await serverOf(
    { note: () => results[results.push(new Subject()) - 1] },
    { maxConcurrentEvents: 1 },
  )
  const client = clientOf()
  for (let count = 0; count < 4; count++) await firstValueFrom(client.emit('note', 0))
  expect([0, 1].map((pid) => countsOf(pid)['event a/note'])).toEqual([
    { succeeded: 4 },
    { running: 1, waiting: 3 },
  ])
  results[0]!.error(new Error('no database'))
  await eventually(() => expect(results[1]?.observed).toBe(true))
  await server.close()
  expect(countsOf(1)['event a/note']).toEqual({ HANDLER_FAILED: 1, cancelled: 3 })
})

it('reports a service up only while an instance answers', async () => {
  const check = (service: string, timeoutMs = 30_000) =>
    new ClusterHealthIndicator(nodes[0]!).pingCheck('key', { service, timeoutMs })
  const down = (text: string) => ({
    key: { status: 'down', message: expect.stringContaining(text) },
  })
  const server = await serverOf({})
  await eventually(async () => expect(await check('a')).toEqual({ key: { status: 'up' } }))
  expect(await check('b')).toEqual(down('no reachable node offers the service "b"'))
  expect([countsOf(0), countsOf(1)]).toEqual([{}, {}])
  await server.close()
  expect(await check('a')).toEqual(down('a'))
  await nodes[0]!.close()
  expect(await check('a')).toEqual(down('node 0 is closed'))
  await expect(check('')).rejects.toThrow('service')
})

it('injects the indicator, which reports the readiness of the node', async () => {
  const root = moduleOf({
    imports: [ClusterModule.forTesting()],
    providers: [ClusterHealthIndicator],
  })
  const app = await NestFactory.createApplicationContext(root, QUIET)
  const indicator = app.get(ClusterHealthIndicator)
  expect(await indicator.readyCheck('node')).toMatchObject({ node: { status: 'up', peers: 0 } })
  expect(await indicator.readyCheck('node', { min: 1 })).toMatchObject({ node: { status: 'down' } })
  app.get<ClusterNode>(CLUSTER_NODE).outbox.next({ pid: 7, msg: 'secret' })
  await app.close()
  expect(logged).toContainEqual(
    expect.stringMatching(/^node 1: dead letter \(peer: 7, .*unknown-pid/),
  )
  expect(logged.join()).not.toContain('secret')
})

it('logs a duplicate pid and process warnings once, and leaves errors thrown', async () => {
  await serverOf({})
  clientOf()
  clientOf()
  await firstValueFrom(nodes[1]!.ready())
  nodes.push(
    openNode({ peers: [peers[0]!, { pid: 1, endpoint: 'inproc://twin' }] }, 1, { transport }),
  )
  const about = (text: string) => logged.filter((line) => line.includes(text))
  await eventually(() =>
    expect(about('node 1: refused by peer (peer: 0, reason: superseded')).toHaveLength(1),
  )
  expect(about('node 0: several members claim the same pid')).toHaveLength(1)
  // Without the listener of Node.js, which would print it.
  const warning = Object.assign(new Error('a mistake'), { name: 'ClusterWarning' })
  for (const one of process.listeners('warning')) if (one.name !== 'onWarning') one(warning)
  expect(about('a mistake')).toHaveLength(1)
  expect(() => nodes[0]!.peers.next(new Map([[5, { pid: 5, endpoint: 'nowhere' }]]))).toThrow(
    'endpoint',
  )
})
