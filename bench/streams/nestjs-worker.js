/** The application (pid 0) or its client. */
import { library as rx, requireOfBuild as load, rxjs } from '../runner/adapters.js'
import { messageOf } from '../runner/contenders.js'
import { serve } from '../runner/worker-pool.js'

// Both transports use the copy of Nest that the library loads.
const { Controller } = load('@nestjs/common')
const { NestFactory } = load('@nestjs/core')
const { ClientTCP, MessagePattern, ServerTCP } = load('@nestjs/microservices')
const { ClusterClient, ClusterServer } = load('./nestjs.js')

class App {
  /** @type {(request: object) => object} */
  echo(request) {
    return request
  }
  /** @type {(request: { sequence: number }) => object} */
  ticks({ sequence }) {
    return rxjs.range(0, sequence).pipe(rxjs.map(messageOf))
  }
}
Controller()(App)
for (const name of ['echo', 'ticks']) {
  MessagePattern(name)(App.prototype, name, Object.getOwnPropertyDescriptor(App.prototype, name))
}

let client
let received = 0

serve(
  {
    open: async ({ name, pid, ports, tls }) => {
      const peers = ports.map((port, at) => ({
        pid: at,
        endpoint: `${tls ? 'tls' : 'tcp'}://127.0.0.1:${port}`,
      }))
      const [Server, Client, options] =
        name === 'nest'
          ? [ServerTCP, ClientTCP, { host: '127.0.0.1', port: ports[0] }]
          : [
              ClusterServer,
              ClusterClient,
              { node: await rx.createNode({ peers, tls }, pid), service: 'bench' },
            ]
      if (pid > 0) return void (client = new Client(options))
      // oxlint-disable-next-line typescript/no-extraneous-class
      const module = { module: class Root {}, controllers: [App] }
      const strategy = new Server(options)
      await (await NestFactory.createMicroservice(module, { strategy, logger: ['error'] })).listen()
    },
    load: async ({ pattern, count, concurrency, values }) => {
      const before = received
      const caller = async () => {
        while (count-- > 0) await client.send(pattern, messageOf(values)).forEach(() => received++)
      }
      await Promise.all(Array.from({ length: concurrency }, caller))
      return received - before
    },
    cpu: () => process.cpuUsage().user + process.cpuUsage().system,
  },
  () => received,
)
