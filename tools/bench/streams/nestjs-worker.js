/** The application (pid 0) or its client. */
import { createRequire } from 'node:module'
import { library as rx, requireOfBuild } from '../runner/adapters.js'
import { messageOf } from '../runner/contenders.js'
import { serve } from '../runner/worker-pool.js'
import { paced } from './deployment.js'

const HOST = '127.0.0.1'

let client
let received = 0
/** The count of events that the benchmark waits for, and what to call then. */
let awaited

/** @type {(load: (name: string) => any) => Function} */
function controllerOf(load) {
  const { map, range } = load('rxjs')
  const { EventPattern, MessagePattern } = load('@nestjs/microservices')
  class App {
    /** @type {(request: object) => object} */
    echo(request) {
      return request
    }
    /** @type {(request: { sequence: number }) => object} */
    ticks({ sequence }) {
      return range(0, sequence).pipe(map(messageOf))
    }
    note() {
      if (++received === awaited?.count) awaited.resolve()
    }
  }
  load('@nestjs/common').Controller()(App)
  const decorators = { echo: MessagePattern, ticks: MessagePattern, note: EventPattern }
  for (const [name, decorator] of Object.entries(decorators)) {
    decorator(name)(App.prototype, name, Object.getOwnPropertyDescriptor(App.prototype, name))
  }
  return App
}

/** @type {(load: (name: string) => any, end: any) => Promise<[Function, Function, object]>} */
async function transportOf(load, { name, pid, port, config, options, broker }) {
  const nest = load('@nestjs/microservices')
  if (name === 'nest') return [nest.ServerTCP, nest.ClientTCP, { host: HOST, port }]
  if (name === 'nest redis') return [nest.ServerRedis, nest.ClientRedis, { host: HOST, port: broker.port }]
  if (name === 'nest nats') return [nest.ServerNats, nest.ClientNats, { servers: [broker.url], queue: 'bench' }]
  const { ClusterClient, ClusterServer } = load('./nestjs.js')
  const node = await rx.createNode(config, pid, options)
  const byPattern = pid > 0 && { 'by pattern': { node }, decoupled: { node, decoupled: true } }[name]
  return [ClusterServer, ClusterClient, byPattern || { node, service: 'bench' }]
}

serve(
  {
    open: async (end) => {
      // The library needs its own copy of Nest, and a broker the copy beside its driver.
      const load = end.broker === undefined ? requireOfBuild : createRequire(import.meta.url)
      // Nest writes its warnings to stdout, where they would break the output of --json.
      load('@nestjs/common').Logger.overrideLogger(['error'])
      const [Server, Client, options] = await transportOf(load, end)
      if (end.pid > 0) return void (client = new Client(options))
      // oxlint-disable-next-line typescript/no-extraneous-class
      const module = { module: class Root {}, controllers: [controllerOf(load)] }
      const settings = { strategy: new Server(options), logger: ['error'] }
      await (await load('@nestjs/core').NestFactory.createMicroservice(module, settings)).listen()
    },
    load: async ({ method, pattern, count, concurrency, values, isPaced }) => {
      const before = received
      const call = () => client[method](pattern, messageOf(values)).forEach(() => received++)
      const caller = async () => {
        while (count-- > 0) await call()
      }
      await (isPaced ? paced(count, call) : Promise.all(Array.from({ length: concurrency }, caller)))
      return received - before
    },
    handle: async (count) => {
      if (received < count) await new Promise((resolve) => (awaited = { count, resolve }))
      const handled = received
      received = 0
      awaited = undefined
      return handled
    },
  },
  () => received,
)
