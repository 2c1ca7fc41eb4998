/** An instance of the relay. It publishes the body of each POST, and a GET is a stream of all messages. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { serve } from '../runner/worker-pool.js'

/**
 * @typedef {(message: any) => unknown} Sink
 * @typedef {(settings: any, deliver: Sink) => Promise<Sink>} OpenBus returns what publishes
 */

const HOST = '127.0.0.1'

/** @type {OpenBus} */
async function openTopic({ config, pid, options, isText, isAwaited }, deliver) {
  const { library: rx, rxjs } = await import('../runner/adapters.js')
  // Redis checks no schema either.
  const type = isText ? 'string' : 'object'
  const Hooks = rx.defineTopic({ name: 'hooks', value: (value) => typeof value === type })
  const node = await rx.createNode(config, pid, options)
  await rxjs.firstValueFrom(node.ready())
  await new Promise((ready) => {
    rx.listen(node, Hooks, '>', { ready }).subscribe(({ msg }) => deliver(msg))
  })
  if (!isAwaited) return (message) => rx.publishOne(node, Hooks, 'push', message)
  return async (message) => {
    rx.publishOne(node, Hooks, 'push', message)
    if (!(await rx.whenPublished(node, Hooks))) throw new Error('a webhook was not confirmed')
  }
}

/** @type {OpenBus} */
async function openRedis({ redis, isText }, deliver) {
  const { Redis } = await import('ioredis')
  const publisher = new Redis({ host: HOST, ...redis })
  const subscriber = publisher.duplicate()
  subscriber.on('message', (_, text) => deliver(isText ? text : JSON.parse(text)))
  await subscriber.subscribe('hooks')
  return (message) => publisher.publish('hooks', isText ? message : JSON.stringify(message))
}

/** Returns the server's port. @type {(settings: any) => Promise<number>} */
async function listen(settings) {
  const { isText, redis } = settings
  /** @type {Set<import('node:http').ServerResponse>} */
  const streams = new Set()
  const openBus = redis === undefined ? openTopic : openRedis
  const publish = await openBus(settings, (message) => {
    const event = `data: ${isText ? message : JSON.stringify(message)}\n\n`
    for (const stream of streams) stream.write(event)
  })
  // Connections stay open while the other contenders have their turns.
  const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    if (request.method === 'GET') {
      response.writeHead(200, { 'content-type': 'text/event-stream' }).flushHeaders()
      streams.add(response)
      return
    }
    let body = ''
    request.setEncoding('utf8').on('data', (chunk) => (body += chunk))
    request.on('end', async () => {
      await publish(isText ? body : JSON.parse(body))
      response.writeHead(204).end()
    })
  })
  await once(server.listen(0, HOST), 'listening')
  return server.address().port
}

serve({ listen })
