// Runs node `pid` with traces in memory. Its parent sends `peers`, `ask` and `spans`, as [call, value].
// Node 2 asks node 3 before it replies, and sends it a note.
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node'
import { createNode, replyWith, request } from '../../../dist/index.js'
import { firstValueFrom } from 'rxjs'
import { serveCommands, settings } from '../../../tools/harness/child-commands.js'
import { instrument } from '../../../dist/otel.js'
import { setTimeout as sleep } from 'node:timers/promises'

const exporter = new InMemorySpanExporter()
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register()

const { pid } = settings
const self = { pid, endpoint: 'tcp://127.0.0.1:1', bind: 'tcp://127.0.0.1:0' }
const node = await createNode({ cluster: 'shop', peers: [self] }, pid)
instrument(node)

const ask = async (to, msg) => (await firstValueFrom(request(node, { pid: to, msg }))).msg
const handler = async ({ msg }) => {
  if (pid !== 2) return `${msg} of ${pid}`
  await sleep(1)
  node.outbox.next({ pid: 3, msg: 'note' })
  return ask(3, msg)
}
node.inbox.pipe(replyWith(node, handler)).subscribe()

const calls = {
  peers: async (peers) => {
    for (const peer of peers) if (peer.pid !== pid) node.addPeer(peer)
    await firstValueFrom(node.ready())
  },
  ask: ([to, msg]) => ask(to, msg),
  spans: () =>
    exporter.getFinishedSpans().map((span) => ({
      node: pid,
      name: span.name,
      kind: span.kind,
      id: span.spanContext().spanId,
      trace: span.spanContext().traceId,
      parent: span.parentSpanContext?.spanId,
      links: span.links.map(({ context }) => context.spanId),
    })),
}
serveCommands(calls, await firstValueFrom(node.bound()))
