/** The same service as `fastify.js`, behind Express. */
import { BROADCAST, health, joinCluster, metricsText } from 'rx-cluster'
import { Subject, takeUntil } from 'rxjs'
import express from 'express'

/** A client that reads slower is disconnected, and can connect again. */
const UNREAD_BYTES_MAX = 1_000_000
/** How long requests may take to finish after SIGTERM. */
const HTTP_DRAIN_MS = 3_000

const { CLUSTER_DNS: dns, CLUSTER_HOST: host, CLUSTER_PORT = 7200, HOST, PORT = 8080 } = process.env
const node = await joinCluster({ cluster: 'orders', dns, host, port: Number(CLUSTER_PORT) })
// Discards events until a client listens: they would otherwise back up at their senders.
node.inbox.subscribe()
const app = express()
const draining = new Subject()
let isDraining = false

// A proxy keeps its connections, and the server closes only after all of them.
app.use((request, response, next) => {
  if (isDraining) response.set('connection', 'close')
  next()
})

app.post('/events', express.json(), (request, response) => {
  node.outbox.next({ pid: BROADCAST, msg: request.body })
  response.sendStatus(202)
})

app.get('/events', (request, response) => {
  response.writeHead(200, { 'content-type': 'text/event-stream' }).flushHeaders()
  const events = node.inbox.pipe(takeUntil(draining)).subscribe({
    next: ({ pid, msg }) => {
      response.write(`data: ${JSON.stringify({ pid, msg })}\n\n`)
      if (response.writableLength > UNREAD_BYTES_MAX) response.destroy()
    },
    complete: () => response.end(),
  })
  response.on('close', () => events.unsubscribe())
})

app.get('/metrics', (request, response) => {
  response.type('text/plain; version=0.0.4').send(metricsText(node, { peers: true }))
})
app.get('/livez', (request, response) => response.sendStatus(200))
app.get('/readyz', (request, response) => {
  // A replica without state needs no majority: it is ready however many others there are.
  const state = health(node, { min: 0 })
  response.status(state.ready ? 200 : 503).json(state)
})

const server = app.listen(Number(PORT), HOST)
// Tells pm2 or cluster.js that this process can replace another.
server.once('listening', () => process.send?.('ready'))

function stop() {
  if (isDraining) return
  isDraining = true
  draining.next()
  // A connection that has sent no request is not idle, and would keep the server open.
  setTimeout(() => server.closeAllConnections(), HTTP_DRAIN_MS).unref()
  server.close(async () => {
    await node.close()
    const { sent, delivered, dead } = node.stats()
    console.log(JSON.stringify({ type: 'closed', pid: node.pid, sent, delivered, dead }))
    process.exit()
  })
  server.closeIdleConnections()
}

// pm2 sends SIGINT.
process.once('SIGTERM', stop).once('SIGINT', stop)
