/** One end of a stream or a topic, as the users of each contender would write it. Pid 0 sends. */
import { once } from 'node:events'
import { setImmediate as nextTask } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import * as t from 'io-ts'
import { library as rx, rxjs } from '../runner/adapters.js'
import { serve } from '../runner/worker-pool.js'

/** A publisher lets its sockets work after this many messages. */
const BURST = 1_000
const Tick = t.type({
  symbol: t.string,
  sequence: t.number,
  price: t.number,
  size: t.number,
  buy: t.boolean,
})
/** As many as on a stock exchange. One symbol would always hit the caches of strings and subjects. */
const SYMBOLS = Array.from({ length: 5_000 }, (_, at) => (50_000 + at * 311).toString(36).toUpperCase())
const heard = new rxjs.BehaviorSubject(0)
let heardBefore = 0
let setup
let end

/** @type {(count: number, bytes?: number) => Generator<object>} */
function* ticks(count, bytes = setup.bytes) {
  const data = bytes === undefined ? undefined : Buffer.alloc(bytes, 1)
  for (let sequence = 0; sequence < count; sequence++) {
    const tick = { symbol: SYMBOLS[sequence % SYMBOLS.length], sequence, price: 101.25, size: 300, buy: true }
    yield data === undefined ? tick : { ...tick, data }
  }
}

/** @type {(values: any) => Promise<number>} */
const countOf = (values) => rxjs.lastValueFrom(rxjs.from(values).pipe(rxjs.count()))
const onHeard = () => heard.next(heard.value + 1)

/** @type {Record<string, (pid: number, port: number) => Promise<Record<string, Function>>>} */
const CONTENDERS = {
  'rx-cluster': async (pid, port) => {
    const peerAt = (at, peer) => ({ pid: peer, endpoint: `tcp://127.0.0.1:${at}` })
    const node = await rx.createNode({ cluster: 'bench', peers: [peerAt(port, pid)] }, pid)
    const Ticks = rx.defineStream({ name: 'ticks', request: t.array(t.number), value: Tick })
    const Prices = rx.defineTopic({ name: 'prices', value: Tick })
    const published = new rxjs.Subject()
    if (pid > 0) rx.listen(node, Prices, 'eu.*').subscribe(onHeard)
    rx.serve(node, Ticks, ({ msg }) => ticks(...msg)).subscribe()
    published.pipe(rx.publish(node, Prices, ({ symbol }) => `eu.${symbol}`)).subscribe()
    return {
      connect: async (ports) => {
        for (const peer of ports.map(peerAt))
          if ((pid === 0) !== (peer.pid === 0)) node.addPeer(peer)
        await rxjs.firstValueFrom(node.ready())
        await rxjs.firstValueFrom(rx.synced(node))
      },
      stream: () => countOf(rx.observe(node, 0, Ticks, [setup.count])),
      stall: async () => void (await rx.iterate(node, 0, Ticks, [Infinity, 4_096]).next()),
      publish: (tick) => published.next(tick),
    }
  },
  grpc: async (_pid, port) => {
    const grpc = await import('@grpc/grpc-js')
    const { loadSync } = await import('@grpc/proto-loader')
    const { Ticker } = grpc.loadPackageDefinition(
      loadSync(fileURLToPath(new URL('./ticks.proto', import.meta.url))),
    )
    const server = new grpc.Server()
    server.addService(Ticker.service, {
      Ticks: async (call) => {
        for (const tick of ticks(call.request.count))
          if (!call.write(tick)) await once(call, 'drain')
        call.end()
      },
    })
    await promisify(server.bindAsync).call(
      server,
      `127.0.0.1:${port}`,
      grpc.ServerCredentials.createInsecure(),
    )
    let client
    return {
      connect: ([at]) =>
        void (client = new Ticker(`127.0.0.1:${at}`, grpc.credentials.createInsecure(), {
          'grpc.enable_http_proxy': 0,
        })),
      stream: async () => {
        let count = 0
        await once(
          client.Ticks({ count: setup.count }).on('data', () => count++),
          'end',
        )
        return count
      },
    }
  },
  nest: async (_pid, port) => {
    const { ClientTCP, ServerTCP } = await import('@nestjs/microservices')
    const server = new ServerTCP({ host: '127.0.0.1', port })
    server.addHandler('ticks', async (count) => rxjs.from(ticks(count)))
    await promisify(server.listen).call(server)
    let client
    return {
      connect: ([at]) => void (client = new ClientTCP({ host: '127.0.0.1', port: at })),
      // Its server queues without backpressure, and slows down with a long queue.
      stream: () =>
        countOf(
          rxjs
            .range(0, setup.count / BURST)
            .pipe(rxjs.mergeMap(() => client.send('ticks', BURST), 2)),
        ),
    }
  },
  'nats.js': async (pid) => {
    const { connect } = await import('@nats-io/transport-node')
    const nats = await connect({ servers: setup.natsUrl })
    if (pid > 0)
      nats.subscribe('prices.eu.*', { callback: (_, message) => onHeard(message.json()) })
    return {
      connect: async () => void (await nats.flush()),
      publish: (tick) => nats.publish(`prices.eu.${tick.symbol}`, JSON.stringify(tick)),
    }
  },
}

serve(
  {
    open: async (given) => {
      setup = given
      end = await CONTENDERS[setup.name](setup.pid, setup.port)
    },
    connect: (ports) => end.connect(ports),
    stream: async (total) => {
      setup.count = total
      const count = await end.stream()
      if (count < setup.count) throw new Error(`${count} of ${setup.count} values arrived`)
    },
    stall: () => end.stall(),
    publish: async (count) => {
      for (const tick of ticks(count)) {
        end.publish(tick)
        if (tick.sequence % BURST === BURST - 1) await nextTask()
      }
    },
    hear: (count) => {
      const all = (heardBefore += count)
      return rxjs.firstValueFrom(heard.pipe(rxjs.filter((total) => total >= all)))
    },
    memory: async () => {
      globalThis.gc()
      await nextTask()
      globalThis.gc()
      const { heapUsed, external } = process.memoryUsage()
      return heapUsed + external
    },
  },
  () => heard.value,
)
