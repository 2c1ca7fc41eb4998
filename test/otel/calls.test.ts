/** The spans and the histograms of calls that have a name. */
import { promisify } from 'node:util'
import { Logger } from '@nestjs/common'
import { SpanStatusCode, context, propagation, trace } from '@opentelemetry/api'
import { MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics'
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node'
import { NEVER, of, take, throwError } from 'rxjs'
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import * as rx from '../../src/index.ts'
import { ClusterClient, ClusterServer } from '../../src/nestjs.ts'
import { type InstrumentOptions, instrument } from '../../src/otel.ts'
import { News, Numbers, Work } from '../services/flow/cluster.ts'
import { QUIET, outcomeOf } from '../nestjs/applications.ts'

const exporter = new InMemorySpanExporter()
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] })
const tracer = provider.getTracer('test')
const fail = () => throwError(() => Object.assign(new Error('no database'), { code: 'DOWN' }))
let caller: rx.ClusterNode
let server: rx.ClusterNode

beforeAll(() => provider.register())
afterAll(async () => {
  await provider.shutdown()
  for (const api of [trace, context, propagation]) api.disable()
})
beforeEach(() => {
  const transport = rx.memoryTransport({ microtask: queueMicrotask })
  const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://spans-${pid}` }))
  ;[caller, server] = peers.map(({ pid }) =>
    rx.openNode({ cluster: 'shop', peers }, pid, { transport }),
  ) as [never, never]
  rx.handle(server, Work, ({ msg }) => (msg < 0 ? fail() : msg), { offer: true }).subscribe()
  exporter.reset()
})
afterEach(() => Promise.all([caller.close(), server.close()]))

function instrumentBoth(options: InstrumentOptions) {
  for (const node of [caller, server]) {
    const running = instrument(node, options)
    onTestFinished(() => running.unsubscribe())
  }
}

/** The spans that name a call: name, method, and the error if there is one. */
function spans() {
  return exporter
    .getFinishedSpans()
    .filter(({ attributes }) => attributes['rpc.system.name'] === 'rx_cluster')
    .map(({ name, attributes, status }) => {
      const error = status.code === SpanStatusCode.ERROR ? ` ${attributes['error.type']}` : ''
      return `${name}: ${attributes['rpc.method']}${error}`
    })
    .toSorted()
}

it.each([
  [undefined, ['process shop: work', 'request shop: work']],
  ['call', ['work: work', 'work: work']],
] as const)('names spans with spanNames %s', async (spanNames, expected) => {
  instrumentBoth({ tracer, spanNames })
  for (const target of [2, rx.oneOf()]) {
    exporter.reset()
    await outcomeOf(rx.request(caller, target, Work, 1))
    await vi.waitFor(() => expect(spans()).toEqual(expected))
  }
})

const attributeOf = (name: string, key: string) =>
  exporter.getFinishedSpans().filter((span) => span.name === name).map(({ attributes }) => attributes[`messaging.rx_cluster.${key}`])

it('names the provider that oneOf has chosen', async () => {
  instrumentBoth({ tracer })
  await outcomeOf(rx.request(caller, rx.oneOf(), Work, 1))
  await vi.waitFor(() => expect(attributeOf('request shop', 'peer')).toEqual([2]))
})

it('names the topic, at the publisher and at the listener', async () => {
  instrumentBoth({ tracer })
  const heard = outcomeOf(rx.listen(server, News, 'a').pipe(take(1)))
  // Its reply follows the listener's announcement.
  await outcomeOf(rx.request(caller, rx.oneOf(), Work, 1))
  exporter.reset()
  await tracer.startActiveSpan('work', () => outcomeOf(of(1).pipe(rx.publish(caller, News, 'a'))))
  await heard
  await vi.waitFor(() => expect(['send shop', 'process shop'].map((name) => attributeOf(name, 'topic'))).toEqual([['news'], ['news']]))
})

it('names a stream, and records its error', async () => {
  instrumentBoth({ tracer, spanNames: 'call' })
  rx.serve(server, Numbers, fail).subscribe()
  await outcomeOf(rx.observe(caller, 2, Numbers, 0))
  await vi.waitFor(() =>
    expect(spans()).toEqual(['numbers: numbers DOWN', 'numbers: numbers REMOTE_ERROR']),
  )
})

it.each([2, rx.oneOf()])('marks a call to %j that a timeout signal ends, and not one that is cancelled', async (target) => {
  instrumentBoth({ tracer, spanNames: 'call' })
  const Hang = rx.defineRequest({ name: 'hang', request: Number.isInteger as never, reply: Number.isInteger as never })
  const hanging = rx.handle(server, Hang, () => NEVER, { offer: true }).subscribe()
  const cancelled = new AbortController()
  const calls = [AbortSignal.timeout(20), cancelled.signal].map((signal) => outcomeOf(rx.request(caller, target, Hang, 1 as never, { signal })))
  cancelled.abort()
  await Promise.all(calls)
  hanging.unsubscribe()
  expect(spans().filter((span) => span !== 'hang: hang' && !span.endsWith('NOT_SERVED'))).toEqual(['hang: hang TimeoutError'])
})

it('marks the spans of a Nest message and event that throw', async () => {
  instrumentBoth({ tracer })
  Logger.overrideLogger(QUIET.logger)
  const nest = new ClusterServer({ node: server, service: 'orders' })
  nest.addHandler('list', async () => [])
  nest.addHandler('create', async () => fail())
  nest.addHandler('created', async () => fail(), true)
  await promisify(nest.listen).call(nest)
  const client = new ClusterClient({ node: caller, service: 'orders' })
  for (const pattern of ['list', 'create']) await outcomeOf(client.send(pattern, 0))
  await outcomeOf(client.emit('created', 0))
  await vi.waitFor(() =>
    expect(spans()).toEqual([
      'process shop: orders/create DOWN',
      'process shop: orders/created DOWN',
      'process shop: orders/list',
      'request shop: orders/create REMOTE_ERROR',
      'request shop: orders/created',
      'request shop: orders/list',
    ]),
  )
  expect(new Set(exporter.getFinishedSpans().map((span) => span.spanContext().traceId)).size).toBe(
    3,
  )
})

it('records durations by the conventions for RPC, and counts calls', async () => {
  const reader = new (class extends MetricReader {
    protected onForceFlush = async () => {}
    protected onShutdown = async () => {}
  })()
  instrumentBoth({ meter: new MeterProvider({ readers: [reader] }).getMeter('test') })
  for (const value of [1, 1, -1]) await outcomeOf(rx.request(caller, 2, Work, value))
  const { metrics } = (await reader.collect()).resourceMetrics.scopeMetrics[0]!
  const pointsOf = (name: string) =>
    metrics.find(({ descriptor }) => descriptor.name === name)?.dataPoints
  for (const [side, type] of [
    ['client', 'REMOTE_ERROR'],
    ['server', 'DOWN'],
  ]) {
    expect(pointsOf(`rpc.${side}.call.duration`)).toMatchObject([
      {
        attributes: { 'rpc.system.name': 'rx_cluster', 'rpc.method': 'work' },
        value: { count: 2 },
      },
      { attributes: { 'error.type': type }, value: { count: 1 } },
    ])
  }
  expect(pointsOf('rx_cluster.calls')?.map(({ value }) => value)).toEqual([2, 1, 0, 2, 1, 0])
})
