/**
 * A service behind Fastify: an event that one instance takes reaches the clients of all instances.
 *
 * It needs `"type": "module"` in package.json, and the packages that it imports. To try it, start
 * two instances, each in a terminal:
 *
 *     PORT=8081 node fastify.js
 *     PORT=8082 node fastify.js
 *     curl -N localhost:8082/events
 *     curl localhost:8081/events -H 'content-type: application/json' -d '{"lamps":9}'
 */
import { defineTopic, health, joinCluster, listen, logTo, metricsText, publish } from 'rx-cluster'
import Fastify from 'fastify'
import { Subject, interval, takeUntil } from 'rxjs'

/** A client that reads slower is disconnected, and can connect again. */
const UNREAD_BYTES_MAX = 1_000_000
/** How long requests may take to finish after SIGTERM. */
const HTTP_DRAIN_MS = 3_000

const { CLUSTER_DNS: dns, CLUSTER_HOST: host, CLUSTER_PORT = 7200, HOST, PORT = 8080 } = process.env
// Instances with different names never meet, so a running cluster must keep its name.
const { CLUSTER_NAME: cluster = 'orders' } = process.env
const node = await joinCluster({ cluster, dns, host, port: Number(CLUSTER_PORT) })
// Discards broadcasts, which would otherwise back up at their senders.
node.inbox.subscribe()
// Unlike a broadcast, a topic also reaches the clients of the instance that publishes.
const Events = defineTopic({ name: 'events', value: (value) => value !== undefined })
const posted = new Subject()
posted.pipe(publish(node, Events, 'posted')).subscribe()
// Where its output fails, as on a full disk, `stream` ends the process; pino alone would block it.
const app = Fastify({ logger: { level: 'warn', stream: process.stdout } })
const draining = new Subject()
logTo(node, app.log)

app.post('/events', (request, reply) => {
  posted.next(request.body ?? null)
  return reply.code(202).send()
})

app.get('/events', (request, reply) => {
  reply.hijack()
  const { raw } = reply
  // Without the second header, nginx buffers the events.
  raw.writeHead(200, { 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' })
  // A client that has the headers hears every event that is posted afterwards, on any instance.
  const ready = () => raw.flushHeaders()
  const events = listen(node, Events, 'posted', { ready })
    .pipe(takeUntil(draining))
    .subscribe({
      next: ({ pid, msg }) => {
        raw.write(`data: ${JSON.stringify({ pid, msg })}\n\n`)
        if (raw.writableLength > UNREAD_BYTES_MAX) raw.destroy()
      },
      complete: () => raw.end(),
    })
  // A proxy closes a silent response: nginx does after 60 s.
  events.add(interval(15_000).subscribe(() => raw.write(':\n\n')))
  raw.on('close', () => events.unsubscribe())
})

app.get('/metrics', (request, reply) =>
  reply.type('text/plain; version=0.0.4').send(metricsText(node, { peers: true })),
)
app.get('/livez', () => 'ok')
app.get('/readyz', (request, reply) => {
  // An instance without state needs no majority: it is ready however many others there are.
  const state = health(node, { min: 0 })
  return reply.code(state.ready ? 200 : 503).send(state)
})

async function stop() {
  draining.next()
  // A connection that has sent no request is not idle, and would keep the server open.
  setTimeout(() => app.server.closeAllConnections(), HTTP_DRAIN_MS).unref()
  await app.close()
  await node.close()
  const { flow, deadLetters } = node.stats()
  console.log(
    JSON.stringify({ type: 'closed', pid: node.pid, published: flow.published, deadLetters }),
  )
  process.exit()
}

// pm2 sends SIGINT.
process.once('SIGTERM', stop).once('SIGINT', stop)

const everyAddress = process.env.POD_IP?.includes(':') ? '::' : '0.0.0.0'
await app.listen({ host: HOST ?? everyAddress, port: Number(PORT) })
// Tells pm2 or cluster.js that this process can replace another.
process.send?.('ready')
