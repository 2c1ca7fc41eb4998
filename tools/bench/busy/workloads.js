/** The ways in which the `busy` benchmark gets items from its sender to its receiver. */
import { once } from 'node:events'
import { Agent, createServer, get } from 'node:http'
import { PassThrough } from 'node:stream'
import { finished } from 'node:stream/promises'
import { library as rx, requireOfBuild, rxjs } from '../runner/adapters.js'

/**
 * @typedef {object} End
 * @property {any} node
 * @property {number} port a free port, for HTTP
 * @property {string} payload an item, or the reply to a call
 * @property {number} timeoutMs of a call
 * @property {() => string} work handles one item, and returns the payload
 *
 * @typedef {object} Workload
 * @property {(end: End) => () => unknown} sender returns a function that sends one item
 * @property {(end: End) => unknown} receiver
 * @property {boolean} [isCall] whether sending returns a promise of the reply
 */

export const SENDER = 0
const RECEIVER = 1
export const HTTP_CONNECTIONS = 100
const HOST = '127.0.0.1'

const { firstValueFrom, timeout } = rxjs
const anything = (/** @type {unknown} */ _value) => true
const Page = rx.defineRequest({ name: 'page', request: anything, reply: anything })
const Rows = rx.defineStream({ name: 'rows', request: anything, value: anything })
const News = rx.defineTopic({ name: 'news', value: anything })

/** @type {Record<string, Workload>} */
export const WORKLOADS = {
  inbox: {
    sender({ node, payload }) {
      return () => node.outbox.next({ pid: RECEIVER, msg: payload })
    },
    receiver: ({ node, work }) => node.inbox.subscribe(work),
  },
  pid: requests(RECEIVER),
  oneOf: requests(rx.oneOf()),
  lock: requests(rx.oneOf()),
  stream: {
    sender({ node, payload }) {
      const rows = new PassThrough({ objectMode: true })
      rx.serve(node, Rows, () => rows).subscribe()
      return () => rows.write(payload)
    },
    receiver: ({ node, work }) =>
      rx.observe(node, SENDER, Rows, 0).subscribe({ next: work, error: console.error }),
  },
  topic: {
    sender({ node, payload }) {
      const news = new rxjs.Subject()
      news.pipe(rx.publish(node, News, 'a')).subscribe()
      return () => news.next(payload)
    },
    receiver: ({ node, work }) => rx.listen(node, News, 'a').subscribe(work),
  },
  nest: {
    isCall: true,
    sender({ node, timeoutMs }) {
      const client = new (loadNest().ClusterClient)({ node, service: 'bench' })
      return () => firstValueFrom(client.send('page', 0).pipe(timeout(timeoutMs)))
    },
    receiver: (end) => serveNest(end, false),
  },
  'nest-event': {
    sender({ node, payload }) {
      const client = new (loadNest().ClusterClient)({ node, service: 'bench' })
      return () => client.emit('page', payload).forEach(() => undefined)
    },
    receiver: (end) => serveNest(end, true),
  },
  http: {
    isCall: true,
    sender({ port, timeoutMs }) {
      const agent = new Agent({ keepAlive: true, maxSockets: HTTP_CONNECTIONS })
      return () =>
        new Promise((resolve, reject) => {
          const options = { host: HOST, port, agent, signal: AbortSignal.timeout(timeoutMs) }
          get(options, (response) => resolve(finished(response.resume()))).on('error', reject)
        })
    },
    receiver({ port, work }) {
      const server = createServer({ keepAliveTimeout: 0 }, (_, response) => response.end(work()))
      return once(server.listen(port, HOST), 'listening')
    },
  },
}

/** @type {(target: unknown) => Workload} */
function requests(target) {
  return {
    isCall: true,
    sender({ node, timeoutMs }) {
      return () => firstValueFrom(rx.request(node, target, Page, 0, { timeoutMs }))
    },
    receiver: ({ node, work }) =>
      rx.handle(node, Page, async () => work(), { offer: true }).subscribe(),
  }
}

/** Loads the Nest transport, without the log of Nest, which would break the output of --json. */
function loadNest() {
  requireOfBuild('@nestjs/common').Logger.overrideLogger(false)
  return requireOfBuild('./nestjs.js')
}

/**
 * Serves a handler that works after an `await`, as a controller does behind Nest's pipes.
 *
 * @type {(end: End, isEvent: boolean) => Promise<void>}
 */
function serveNest({ node, work }, isEvent) {
  const server = new (loadNest().ClusterServer)({ node, service: 'bench' })
  server.addHandler('page', () => Promise.resolve().then(work), isEvent)
  return new Promise((resolve) => server.listen(resolve))
}
