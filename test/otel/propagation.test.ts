/** Traces stay whole behind replies and under sampling, and leave out the library's upkeep. */
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  type ReadableSpan,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node'
import { ROOT_CONTEXT, context, propagation, trace } from '@opentelemetry/api'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { concatMap, firstValueFrom, lastValueFrom, of, type Observable } from 'rxjs'
import * as rx from '../../src/index.ts'
import { SimulatedGroup } from '../raft/store/simulated-group.ts'
import { instrument } from '../../src/otel.ts'
import { simulate } from '../../src/testing.ts'
import { z } from 'zod'

const exporter = new InMemorySpanExporter()
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] })
const tracer = provider.getTracer('test')
const TRACE = 'a'.repeat(32)
const Ask = rx.defineRequest({ name: 'ask', request: z.number(), reply: z.number() })
const Count = rx.defineStream({ name: 'count', request: z.number(), value: z.number() })
const News = rx.defineTopic({ name: 'news', value: z.number() })

let one: rx.ClusterNode
let two: rx.ClusterNode
let seen: unknown[]
const running: { unsubscribe(): void }[] = []

function note() {
  const user = propagation.getActiveBaggage()?.getEntry('user')?.value
  seen.push([trace.getSpanContext(context.active())?.traceId, user])
  return of(1)
}

beforeAll(() => provider.register())
afterAll(() => [trace, context, propagation].forEach((api) => api.disable()))
beforeEach(async () => {
  const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://propagation-${pid}` }))
  one = await rx.createNode({ peers }, 1)
  two = await rx.createNode({ peers }, 2)
  running.push(
    instrument(one, { tracer }),
    instrument(two, { tracer }),
    rx.handle(two, Ask, note, { offer: true }).subscribe(),
    rx.serve(two, Count, note).subscribe(),
    rx.listen(two, News).subscribe(note),
  )
  await Promise.all([one, two].map((node) => firstValueFrom(node.ready())))
  await Promise.all([one, two].map((node) => firstValueFrom(rx.synced(node))))
  seen = []
  exporter.reset()
})
afterEach(async () => {
  for (const subscription of running.splice(0)) subscription.unsubscribe()
  await Promise.all([one.close(), two.close()])
})

const CALLS: Record<string, () => Observable<unknown>> = {
  request: () => rx.request(one, 2, Ask, 1),
  oneOf: () => rx.request(one, rx.oneOf(), Ask, 1),
  observe: () => rx.observe(one, 2, Count, 1),
  deliver: () => one.deliver({ pid: 2, msg: { request: 'ask', value: 1 } }),
  publish: () => of(1).pipe(rx.publish(one, News, 'a')),
}

describe.each(['01', '00'])('with the trace flags %s', (flags) => {
  it.each(Object.entries(CALLS))('%s twice in a pipe keeps trace and baggage', async (_, call) => {
    const headers = { traceparent: `00-${TRACE}-${'b'.repeat(16)}-${flags}`, baggage: 'user=7' }
    await context.with(propagation.extract(ROOT_CONTEXT, headers), () =>
      lastValueFrom(call().pipe(concatMap(call))),
    )
    await expect.poll(() => seen, { timeout: 20_000 }).toHaveLength(2)
    for (const found of seen) expect(found).toEqual([TRACE, '7'])
    const traces = new Set(exporter.getFinishedSpans().map((span) => span.spanContext().traceId))
    expect([...traces]).toEqual(flags === '01' ? [TRACE] : [])
  })
})

it('carries baggage without a trace', async () => {
  await context.with(propagation.extract(ROOT_CONTEXT, { baggage: 'user=7' }), () =>
    lastValueFrom(CALLS['publish']!()),
  )
  await expect.poll(() => seen, { timeout: 20_000 }).toEqual([[undefined, '7']])
})

it('makes no spans for an idle lock and watch, even under the span that began them', { tags: 'slow' }, () => {
  const ended = tracer.startSpan('start')
  ended.end()
  exporter.reset()
  simulate({ peers: 6, connected: true }, (world) =>
    context.with(trace.setSpan(ROOT_CONTEXT, ended), () => {
      const group = new SimulatedGroup(world, {})
      for (const pid of [1, 2, 3, 5])
        running.push(world.as(pid, (node) => instrument(node, { tracer })))
      const lock = group.record(5, (store) => store.lock('a', { ttlMs: 3_000 }))
      group.record(5, (store) => store.watch(''))
      world.run(10_000)
      expect([lock.values.length, lock.hasEnded]).toEqual([1, false])
    }),
  )
  expect(exporter.getFinishedSpans().map(({ name }) => name)).toEqual([])
})

it.each([1, 5])('gives each call of a store its span at node %i, but no watch or renewal', (pid) => {
  // An exporter makes Promises, which this simulation refuses.
  const ended: ReadableSpan[] = []
  const processor = { onStart() {}, onEnd: (span: ReadableSpan) => ended.push(span) }
  const tracer = new NodeTracerProvider({ spanProcessors: [processor as never] }).getTracer('test')
  const parent = tracer.startSpan('work')
  simulate({ peers: 6, connected: true }, (world) => {
    const group = new SimulatedGroup(world, {})
    running.push(world.as(pid, (node) => instrument(node, { tracer })))
    world.run(5_000)
    group.record(pid, (store) => store.put('outside', 1))
    context.with(trace.setSpan(ROOT_CONTEXT, parent), () => {
      for (const key of ['a', 'b']) group.record(pid, (store) => store.put(key, 1))
      group.record(pid, (store) => store.get('a'))
      group.record(pid, (store) => store.update('c', () => 1))
      group.record(pid, (store) => store.deletePrefix('d'))
      group.record(pid, (store) => store.lock('a', { ttlMs: 3_000 }))
      group.record(pid, (store) => store.lock('a', { ttlMs: 3_000, waitMs: 500 }))
      group.record(pid, (store) => store.watch(''))
    })
    world.run(10_000)
  })
  const spans = ended.filter(({ attributes }) => 'db.operation.name' in attributes)
  expect(spans.map(({ attributes }) => `${attributes['db.operation.name']} ${attributes['error.type'] ?? 'ok'}`).toSorted()).toEqual(['deletePrefix ok', 'get ok', 'lock LOCK_BUSY', 'lock ok', 'put ok', 'put ok', 'update ok'])
  expect(new Set(spans.map((span) => span.parentSpanContext?.spanId))).toEqual(new Set([parent.spanContext().spanId]))
})

it('calls of the store that share a request each emit in their own trace', () => {
  simulate({ peers: 6 }, (world) => {
    const group = new SimulatedGroup(world, {})
    for (const user of ['ann', 'bob']) {
      const baggage = propagation.createBaggage({ user: { value: user } })
      context.with(propagation.setBaggage(ROOT_CONTEXT, baggage), () => {
        group.record(5, (store) =>
          store.put(user, 1).pipe(
            concatMap(() => store.get(user)),
            concatMap(note),
          ),
        )
      })
    }
    world.run(500)
  })
  expect(seen).toEqual([
    [undefined, 'ann'],
    [undefined, 'bob'],
  ])
})

it('a simulation closes its nodes inside an active context', () => {
  const close = () =>
    simulate({ peers: 1 }, (world) => context.with(ROOT_CONTEXT, () => void world.node(1).close()))
  expect(close).not.toThrow()
})
