/** `instrument`: what it makes of a node, and what it must not do to it. */
import {
  type Meter,
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  type Tracer,
  context,
  metrics,
  propagation,
  trace,
} from '@opentelemetry/api'
import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from '@opentelemetry/sdk-metrics'
import {
  AlwaysOffSampler,
  InMemorySpanExporter,
  NodeTracerProvider,
  type ReadableSpan,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node'
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import type { ClusterNode } from '../../src/node/cluster-node.ts'
import type { EnvelopeHeaders } from '../../src/common/model/envelope.ts'
import { World } from '../node/world.ts'
import { instrument } from '../../src/otel/instrument.ts'
import { replyWith } from '../../src/services/requests/reply-with.ts'
import { request } from '../../src/services/requests/request.ts'
import { of } from 'rxjs'
import { listen, observe, presence, publish, serve, track } from '../../src/index.ts'
import { News, Numbers, Online, see } from '../services/flow/cluster.ts'

const exporter = new InMemorySpanExporter()
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] })
const tracer = provider.getTracer('test')

beforeAll(() => provider.register())
afterAll(async () => {
  await provider.shutdown()
  for (const api of [trace, context, propagation, metrics]) api.disable()
})

const worlds: World[] = []
const running: { unsubscribe(): void }[] = []
afterEach(() => {
  for (const one of running.splice(0)) one.unsubscribe()
  for (const world of worlds.splice(0)) world.end()
  exporter.reset()
  vi.restoreAllMocks()
})

/** Opens nodes of which each is instrumented with the same tracer. */
function nodesWith(count: number, one: Tracer | undefined): [World, ...ClusterNode[]] {
  const world = new World()
  worlds.push(world)
  const nodes = world.cluster(count)
  if (one !== undefined) for (const node of nodes) running.push(instrument(node, { tracer: one }))
  return [world, ...nodes]
}

function spans(): readonly ReadableSpan[] {
  return exporter.getFinishedSpans()
}

/** Records the headers of what a node receives. */
function headersOf(node: ClusterNode | undefined): (EnvelopeHeaders | undefined)[] {
  const headers: (EnvelopeHeaders | undefined)[] = []
  node?.inbox.subscribe((envelope) => headers.push(envelope.headers))
  return headers
}

describe('a request', () => {
  it('that fails has the code of its error in each span that has failed', () => {
    const [world, one, two] = nodesWith(2, tracer)
    if (one === undefined || two === undefined) throw new Error('no nodes')
    const fail = (): never => {
      throw Object.assign(new Error('sold out'), { code: 'SOLD_OUT' })
    }
    two.inbox.pipe(replyWith(two, fail)).subscribe()
    const { scheduler } = world
    request(one, { pid: 2, msg: 'lamp' }, { scheduler }).subscribe({ error: () => undefined })
    world.run(100)
    const found = spans().map(({ name, kind, status, attributes }) => [
      ...[name, kind, status.code, attributes['error.type']],
    ])
    const { ERROR, UNSET } = SpanStatusCode
    expect(found.toSorted()).toEqual([
      ['process test', SpanKind.CONSUMER, ERROR, 'SOLD_OUT'],
      ['request test', SpanKind.CLIENT, ERROR, 'REMOTE_ERROR'],
      ['send test', SpanKind.PRODUCER, UNSET, undefined],
    ])
  })
})

describe('an envelope', () => {
  it('has headers and a span only within a span, even an ended one', () => {
    const [world, one, two] = nodesWith(2, tracer)
    const headers = headersOf(two)
    const send = (): void => one?.outbox.next({ pid: 2, msg: 'beat' })
    send()
    const span = tracer.startSpan('job')
    context.with(trace.setSpan(ROOT_CONTEXT, span), send)
    span.end()
    context.with(trace.setSpan(ROOT_CONTEXT, span), send)
    world.run(100)
    const { traceId } = span.spanContext()
    const traceparent = expect.stringContaining(traceId) as unknown
    expect(headers).toEqual([undefined, { traceparent }, { traceparent }])
    expect(spans().map(({ name }) => name)).toEqual(['send test', 'job', 'send test'])
    expect(spans()[0]?.parentSpanContext?.spanId).toBe(span.spanContext().spanId)
  })

  it('passes on that its trace is not sampled', () => {
    const unsampled = new NodeTracerProvider({ sampler: new AlwaysOffSampler() }).getTracer('off')
    const [world, one, two] = nodesWith(2, unsampled)
    const headers = headersOf(two)
    if (one === undefined) throw new Error('no node')
    request(one, { pid: 2, msg: 0 }, { scheduler: world.scheduler, timeoutMs: 50 }).subscribe({
      error: () => undefined,
    })
    world.run(100)
    expect(headers).toEqual([{ traceparent: expect.stringMatching(/-00$/) }])
  })

  it('keeps a context of its own, and all its headers where there is no room for another', () => {
    const [world, one, two] = nodesWith(2, tracer)
    const headers = headersOf(two)
    const own = { traceparent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01` }
    const full = Object.fromEntries(Array.from({ length: 32 }, (_, index) => [`h${index}`, '']))
    const span = tracer.startSpan('job')
    context.with(trace.setSpan(ROOT_CONTEXT, span), () => {
      one?.outbox.next({ pid: 2, msg: 0, headers: own })
      one?.outbox.next({ pid: 2, msg: 0, headers: full })
    })
    world.run(100)
    expect(headers).toEqual([own, full])
  })
})

describe('a node', () => {
  it('goes on where the tracer throws, and the process warns once', () => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    const startSpan = (): never => {
      throw new Error('no exporter')
    }
    const [world, one, two] = nodesWith(2, { startSpan, startActiveSpan: startSpan } as Tracer)
    if (one === undefined || two === undefined) throw new Error('no nodes')
    two.inbox.pipe(replyWith(two, ({ msg }) => msg)).subscribe()
    const replies: unknown[] = []
    for (const msg of [1, 2]) {
      request(one, { pid: 2, msg }, { scheduler: world.scheduler }).subscribe((reply) =>
        replies.push(reply.msg),
      )
    }
    world.run(100)
    expect(replies).toEqual([1, 2])
    expect(warn.mock.calls).toEqual([[expect.stringContaining('no exporter'), 'ClusterWarning']])
  })

  it('reports what is no envelope as it does without spans', () => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    const [, one] = nodesWith(1, tracer)
    const reasons: string[] = []
    one?.deadLetters.subscribe(({ reason }) => reasons.push(reason))
    const span = tracer.startSpan('job')
    context.with(trace.setSpan(ROOT_CONTEXT, span), () => {
      for (const value of [null, 'hello', { msg: 1 }, { pid: 2, msg: 1, headers: 3 }]) {
        one?.outbox.next(value as never)
      }
    })
    expect(reasons).toEqual(['invalid', 'invalid', 'invalid', 'invalid'])
    expect(warn).not.toHaveBeenCalled()
  })

  it('is instrumented once at a time', () => {
    const [, one] = nodesWith(1, undefined)
    if (one === undefined) throw new Error('no node')
    const first = instrument(one, { tracer })
    expect(() => instrument(one, { tracer })).toThrow(/node 1 is already instrumented: pass tracer/)
    first.unsubscribe()
    running.push(instrument(one))
  })

  it('has no spans any more once that has ended', () => {
    const [world, one, two] = nodesWith(2, tracer)
    if (one === undefined || two === undefined) throw new Error('no nodes')
    running.splice(0, 1).forEach((first) => first.unsubscribe())
    const options = { scheduler: world.scheduler, timeoutMs: 50 }
    for (const [from, pid] of [
      [one, 2],
      [two, 1],
    ] as const) {
      request(from, { pid, msg: 0 }, options).subscribe({ error: () => undefined })
    }
    world.run(100)
    const requests = spans().filter(({ name }) => name === 'request test')
    expect(requests.map(({ attributes }) => attributes['messaging.rx_cluster.node'])).toEqual([2])
  })
})

describe('the metrics', () => {
  it('are read from one snapshot at each collection, and not after the end', async () => {
    const memory = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE)
    const reader = new PeriodicExportingMetricReader({
      exporter: memory,
      exportIntervalMillis: 1_000_000,
    })
    const meterProvider = new MeterProvider({ readers: [reader] })
    const meter: Meter = meterProvider.getMeter('test')
    const [world, one, two] = nodesWith(2, undefined)
    if (one === undefined || two === undefined) throw new Error('no nodes')
    const stats = vi.spyOn(one, 'stats')
    const instrumentation = instrument(one, { meter, peers: true })
    running.push(instrument(two, { meter }))
    one.outbox.next({ pid: 2, msg: 0 })
    one.outbox.next({ pid: 7, msg: 0 })
    world.run(100)
    expect(stats).not.toHaveBeenCalled()
    await reader.forceFlush()
    expect(stats).toHaveBeenCalledTimes(1)
    const all = memory.getMetrics().at(-1)?.scopeMetrics[0]?.metrics ?? []
    const pointsOf = (name: string): readonly (readonly [unknown, unknown])[] =>
      (
        all.find(({ descriptor }) => descriptor.name === `rx_cluster.${name}`)?.dataPoints ?? []
      ).map(({ attributes, value }) => [attributes, value] as const)
    const own = { cluster: 'test', pid: '1' }
    expect(pointsOf('envelopes.sent')).toEqual([
      [own, 2],
      [{ ...own, pid: '2' }, 0],
    ])
    const dead = { ...own, reason: 'unknown-pid', outcome: 'not-delivered' }
    expect(pointsOf('dead_letters')).toContainEqual([dead, 1])
    expect(pointsOf('dead_letters')).toContainEqual([{ ...dead, reason: 'queue-full' }, 0])
    expect(pointsOf('peer.delivered')).toEqual([[{ ...own, peer: '2' }, 1]])
    instrumentation.unsubscribe()
    await reader.forceFlush()
    expect(stats).toHaveBeenCalledTimes(1)
    await meterProvider.shutdown()
  })
})

it('a trace goes through a stream and a topic, and into a presence entry', () => {
  const [world, one, two] = nodesWith(2, tracer) as [World, ClusterNode, ClusterNode]
  serve(two, Numbers, () => of(1).pipe(publish(two, News, 'a'))).subscribe()
  listen(one, News).subscribe(() =>
    of(1)
      .pipe(track(one, Online, 'ann'))
      .subscribe(),
  )
  world.run(100)
  observe(one, 2, Numbers, 0).subscribe()
  world.run(100)
  const { values } = see(presence(two, Online))
  world.run(100)
  const ids = spans().map((span) => span.spanContext().traceId)
  expect([ids.length, new Set(ids).size]).toEqual([5, 1])
  expect(JSON.stringify(values)).toContain(ids[0])
})
