/**
 * A service behind Fastify: an event that one instance takes reaches the clients of the others.
 *
 * It needs `open-node.js`, `"type": "module"` in package.json, and the packages that both import.
 * To try it on Linux, start two instances, each in a terminal; `kill` drains them, ^C does not:
 *
 *     npx rx-cluster init --hosts 127.3.3.1 127.3.3.2 --keys
 *     export CLUSTER_CONFIG=cluster.json
 *     HOST=127.3.3.1 CLUSTER_PID=1 RX_CLUSTER_KEY_FILE=keys/node-1.key node fastify.js
 *     HOST=127.3.3.2 CLUSTER_PID=2 RX_CLUSTER_KEY_FILE=keys/node-2.key node fastify.js
 *     curl -N 127.3.3.2:8080/events
 *     curl 127.3.3.1:8080/events -H 'content-type: application/json' -d '{"lamps":9}'
 */
import { BROADCAST, logTo, metricsText } from 'rx-cluster'
import Fastify from 'fastify'
import { Subject, takeUntil } from 'rxjs'
import { httpHost, knowsPeers, openNode, readiness } from './open-node.js'

/** A client that reads slower is disconnected, and can connect again. */
const UNREAD_BYTES_MAX = 1_000_000
/** How long requests may take to finish after SIGTERM. */
const HTTP_DRAIN_MS = 3_000

const node = await openNode()
// Discards events until a client listens: they would otherwise back up at their senders.
node.inbox.subscribe()
// Where its output fails, as on a full disk, `stream` ends the process; pino alone would block it.
const app = Fastify({ logger: { level: 'warn', stream: process.stdout } })
const draining = new Subject()
logTo(node, app.log)

app.post('/events', (request, reply) => {
  if (!knowsPeers(node)) return reply.code(503).send()
  node.outbox.next({ pid: BROADCAST, msg: request.body })
  return reply.code(202).send()
})

app.get('/events', (request, reply) => {
  reply.hijack()
  const { raw } = reply
  raw.writeHead(200, { 'content-type': 'text/event-stream' }).flushHeaders()
  const events = node.inbox.pipe(takeUntil(draining)).subscribe({
    next: ({ pid, msg }) => {
      raw.write(`data: ${JSON.stringify({ pid, msg })}\n\n`)
      if (raw.writableLength > UNREAD_BYTES_MAX) raw.destroy()
    },
    complete: () => raw.end(),
  })
  raw.on('close', () => events.unsubscribe())
})

app.get('/metrics', (request, reply) =>
  reply.type('text/plain; version=0.0.4').send(metricsText(node, { peers: true })),
)
app.get('/livez', () => 'ok')
app.get('/readyz', (request, reply) =>
  reply.code(readiness(node).ready ? 200 : 503).send(readiness(node)),
)

process.once('SIGTERM', async () => {
  draining.next()
  // A connection that has sent no request is not idle, and would keep the server open.
  setTimeout(() => app.server.closeAllConnections(), HTTP_DRAIN_MS).unref()
  await app.close()
  await node.close()
  const { sent, delivered, dead } = node.stats()
  console.log(JSON.stringify({ type: 'closed', pid: node.pid, sent, delivered, dead }))
})

await app.listen({ host: httpHost(), port: 8080 })
