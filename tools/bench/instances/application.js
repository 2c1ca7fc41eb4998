/** One instance of an application that uses each feature once, with the options of the recipes. */
import { library as rx, loadIntegrations, requireOfBuild, rxjs } from '../runner/adapters.js'

const FIRST_PORT = 7_200
/** Nest's timeouts run in real time, which must not end a call in a slow run. */
const NEST_TIMEOUT_MS = 3_600_000

const anything = () => true
const News = rx.defineTopic({ name: 'news', value: anything })
const Devices = rx.defineTopic({ name: 'devices', value: anything, retain: 1 })
const Online = rx.definePresence({ name: 'online', value: anything })
const { ClusterClient, ClusterServer, createAdapter } = await loadIntegrations()
const { Server } = requireOfBuild('socket.io')
// Each instance would warn of the crash.
requireOfBuild('@nestjs/common').Logger.overrideLogger(['error'])

/**
 * @typedef {object} Instance
 * @property {(text: string) => void} publish
 * @property {(device: number) => void} write
 * @property {() => Promise<{ subjects: number, servers: number, isComplete: boolean }>} view
 * @property {() => Promise<void>} close
 * @property {() => void} kill
 */

/** Instance 0 is the mesh's seed. @type {(process: { options: object, kill(): void }, index: number, settings: { services: number, limits: object }) => Promise<Instance>} */
export async function startInstance({ options, kill }, index, { services, limits }) {
  const onMesh = {
    host: '127.0.0.1',
    port: FIRST_PORT + index,
    portCount: 1,
    seeds: [`tcp://127.0.0.1:${FIRST_PORT}`],
  }
  // The virtual transport does not authenticate pids, as a NATS server does.
  const joining = options.transport.bus === undefined ? onMesh : { nats: {}, insecure: true }
  const node = await rx.joinCluster({ cluster: 'shop', minPeers: 0, ...joining, ...limits, ...options })
  for (let service = 0; service < services; service++) {
    const Price = rx.defineRequest({ name: `price${service || ''}`, request: anything, reply: anything })
    rx.handle(node, Price, () => 1, { offer: true }).subscribe()
  }
  rx.listen(node, News).subscribe()
  const devices = rx.retainedMap(node, Devices)
  devices.subscribe()
  new rxjs.BehaviorSubject(index).pipe(rx.track(node, Online, `user-${index}`)).subscribe()
  rx.presence(node, Online).subscribe()
  rx.onOneNode(node, 'report', () => rxjs.NEVER).subscribe()
  const { adapter } = new Server({ adapter: createAdapter(node) }).sockets

  const server = new ClusterServer({ node, service: 'orders' })
  server.addHandler('order.place', async () => 'placed')
  await new Promise((resolve, reject) => server.listen((error) => (error ? reject(error) : resolve())))
  const client = new ClusterClient({ node, decoupled: true, timeoutMs: NEST_TIMEOUT_MS })
  await rxjs.lastValueFrom(client.send('order.place', index))

  return {
    publish: (text) => rx.publishOne(node, News, 'today', text),
    write: (device) => rx.publishOne(node, Devices, `device.${device}`, index),
    view: async () => ({
      subjects: devices.values.size,
      servers: await adapter.serverCount(),
      isComplete: devices.complete,
    }),
    close: async () => {
      await Promise.all([adapter.close(), server.close(), client.close()])
      await node.close()
    },
    kill,
  }
}
