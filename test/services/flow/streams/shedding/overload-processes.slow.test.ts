/** A real process whose thread is the limit. The tests count outcomes, which a slow machine keeps. */
import 'reflect-metadata'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import * as t from 'io-ts'
import { type Observable, catchError, firstValueFrom, interval, map, mergeMap, of, range, take, toArray } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
// @ts-ignore The harness is JavaScript without declarations.
import { freePorts } from '../../../../../tools/harness/ports.js'
import * as rx from '../../../../../src/index.ts'
import { ClusterClient } from '../../../../../src/nestjs.ts'

const Job = rx.defineRequest({ name: 'job', request: t.unknown, reply: t.unknown })
const timeoutMs = 1_500

async function pair(shed = true) {
  const ports: number[] = await freePorts(2)
  const config = { cluster: 'overload', peers: ports.map((port, at) => ({ pid: at + 1, endpoint: `tcp://127.0.0.1:${port}` })) }
  const child = fork(new URL('../../overloaded-node.js', import.meta.url), [JSON.stringify(config), `${shed}`], { execArgv: [] })
  onTestFinished(() => void child.kill('SIGKILL'))
  await once(child, 'message')
  const node = await rx.createNode(config, 1, { closeTimeoutMs: 0 })
  onTestFinished(() => node.close())
  await firstValueFrom(rx.request(node, rx.oneOf(), Job, -1, { timeoutMs: 30_000 }))
  const ran = async () => (child.send('ran'), (await once(child, 'message'))[0].slice(1) as number[])
  return { node, ran }
}

const outcomesOf = (ids: Observable<number>, call: (id: number) => Observable<unknown>) =>
  firstValueFrom(
    ids.pipe(
      mergeMap((id) =>
        call(id).pipe(
          map(() => [id, 'answered'] as const),
          catchError((error: rx.ClusterError) => of([id, error.code] as const)),
        ),
      ),
      toArray(),
      map((all) => new Map<number, string>(all)),
    ),
  )

const CALLERS: Record<string, (node: rx.ClusterNode) => (id: number) => Observable<unknown>> = {
  'oneOf()': (node) => (id) => rx.request(node, rx.oneOf(), Job, id, { timeoutMs }),
  'a key': (node) => (id) => rx.request(node, rx.oneOf({ key: `${id}` }), Job, id, { timeoutMs }),
  Nest: (node) => {
    const client = new ClusterClient({ node, service: 'jobs', timeoutMs })
    return (id) => client.send('job', id)
  },
}

it.each(Object.entries(CALLERS))('at four times its capacity, it answers calls through %s and sheds the rest', async (_, callerOf) => {
  const { node, ran } = await pair()
  const outcomes = await outcomesOf(interval(5).pipe(take(1_200)), callerOf(node))
  const ids = await ran()
  // The first timeout shows the overload.
  const later = ids.filter((id) => id >= 400)
  expect(later.length).toBeGreaterThan(50)
  expect(later.filter((id) => outcomes.get(id) === 'answered').length).toBeGreaterThan(0.8 * later.length)
  expect([...outcomes.values()].filter((one) => one === 'OVERLOADED').length).toBeGreaterThan(300)
  expect(ids.filter((id) => outcomes.get(id) === 'OVERLOADED')).toEqual([])
  expect(ids).toEqual(ids.toSorted((a, b) => a - b))
})

it('sheds no Nest event, no Nest request without a timeout, and no request by pid', async () => {
  const { node, ran } = await pair()
  const [hasty, patient] = [{ timeoutMs }, {}].map((options) => new ClusterClient({ node, service: 'jobs', ...options }))
  const outcomes = await outcomesOf(range(240), (id) =>
    id % 3 === 0 ? hasty!.emit('event', id) : id % 3 === 1 ? patient!.send('job', id) : rx.request(node, 2, Job, id, { timeoutMs }),
  )
  expect([...outcomes.values()]).not.toContain('OVERLOADED')
  // A client withdraws an event that a blocked instance has not accepted within `timeoutMs`, and says so.
  const due = [...outcomes].filter(([id, outcome]) => id % 3 !== 0 || outcome !== 'REQUEST_TIMEOUT').map(([id]) => id)
  await vi.waitFor(async () => expect(await ran()).toEqual(expect.arrayContaining(due)), { timeout: 30_000 })
})

it('a Nest server with shed: false refuses no request', async () => {
  const { node } = await pair(false)
  const outcomes = [...(await outcomesOf(range(150), CALLERS['Nest']!(node))).values()]
  expect(outcomes).toContain('answered')
  expect(outcomes).not.toContain('OVERLOADED')
})
