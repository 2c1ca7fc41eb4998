/**
 * The contenders: what each requires, and how it is opened.
 *
 * What a contender does in a benchmark is in `<benchmark>-ends.js`, as its users would write it.
 * The two ends of a pair, `far` and `near`, are separate processes connected by TCP on loopback.
 */
import { natsAbsence, startNats } from '../../harness/nats.js'
import { spawnSync } from 'node:child_process'
import { createRequire } from 'node:module'

/**
 * The requirements of optional contenders: packages of this folder and programs.
 */
const NEEDS = {
  'nats.js': { packages: ['@nats-io/transport-node', '@nats-io/kv'], programs: ['nats-server'] },
  'nats.js request': { packages: ['@nats-io/transport-node'], programs: ['nats-server'] },
  'over nats': { packages: ['@nats-io/kv'], programs: ['nats-server'] },
  grpc: { packages: ['@grpc/grpc-js', '@grpc/proto-loader'], programs: [] },
  nest: { packages: ['@nestjs/microservices'], programs: [] },
  'nest redis': { packages: ['@nestjs/microservices', 'ioredis'], programs: ['redis-server'] },
  'nest nats': { packages: ['@nestjs/microservices', '@nats-io/transport-node'], programs: ['nats-server'] },
  'redis adapter': { packages: ['@socket.io/redis-adapter', 'ioredis'], programs: ['redis-server'] },
  redis: { packages: ['ioredis'], programs: ['redis-server'] },
  'redis tls': { packages: ['ioredis'], programs: ['redis-server'] },
  etcd: { packages: [], programs: ['etcd'] },
  moleculer: { packages: ['moleculer'], programs: [] },
  'node net': { packages: ['msgpackr'], programs: [] },
  msgpackr: { packages: ['msgpackr'], programs: [] },
  '@msgpack/msgpack': { packages: ['@msgpack/msgpack'], programs: [] },
  'cbor-x': { packages: ['cbor-x'], programs: [] },
}

const HOW_TO_INSTALL = {
  'nats-server': 'apt-get install nats-server',
  'redis-server': 'apt-get install redis-server',
  etcd: 'apt-get install etcd-server',
  default: 'npm ci --prefix tools/bench',
}

/** The small object that is sent: 90 bytes of JSON, like a vote or a heartbeat. */
export function messageOf(sequence) {
  return {
    type: 'append',
    term: 7,
    leader: 1,
    sequence,
    prevIndex: sequence - 1,
    commit: 12,
    ok: true,
  }
}

/** @returns why a contender cannot run and what to install; undefined when it can */
export function absence(name) {
  const { packages, programs } = NEEDS[name] ?? { packages: [], programs: [] }
  const missing = [
    ...packages.filter((one) => !installed(one)),
    ...programs.filter((one) => !runs(one)),
  ]
  if (missing.length === 0) return undefined
  return missing
    .map((one) => `${one} is not installed: ${HOW_TO_INSTALL[one] ?? HOW_TO_INSTALL.default}`)
    .join('; ')
}

function installed(name) {
  try {
    createRequire(import.meta.url).resolve(name)
    return true
  } catch {
    return false
  }
}

function runs(program) {
  if (program === 'nats-server') return natsAbsence() === undefined
  return spawnSync(program, ['--version']).error === undefined
}

/**
 * Opens a node of rx-cluster with the default options, at a free port.
 *
 * @param keys pairs by side, where the benchmark runs with keys
 * @param observed whether its metrics are read every second
 */
export async function openRxCluster(pid, { keys, hardened, observed = false } = {}) {
  const { library, observe, rxjs } = await import('./adapters.js')
  const { firstValueFrom } = rxjs
  const [own, other] = pid === 1 ? [keys?.near, keys?.far] : [keys?.far, keys?.near]
  const publicKey = own?.publicKey
  const self = { pid, endpoint: 'tcp://127.0.0.1:1', bind: 'tcp://127.0.0.1:0', publicKey }
  const options = { secretKey: own?.secretKey, ...(hardened ? { hardened } : {}) }
  const node = await library.createNode({ cluster: 'bench', peers: [self] }, pid, options)
  if (observed) await observe(node)
  return {
    node,
    address: await firstValueFrom(node.bound()),
    /** Both ends add the other as a peer: a node refuses non-members. */
    connect: async (endpoint) => {
      node.addPeer({ pid: pid === 1 ? 2 : 1, endpoint, publicKey: other?.publicKey })
      await firstValueFrom(node.ready())
    },
    close: () => node.close(),
  }
}

/** @type {typeof openRxCluster} */
export async function openOverNats(pid, { natsUrl, files }) {
  const { library, rxjs } = await import('./adapters.js')
  const peers = [1, 2].map((one) => ({ pid: one, endpoint: `nats://node-${one}` }))
  const nats = { servers: [natsUrl], ...files }
  const node = await library.createNode({ cluster: 'bench', nats, peers }, pid)
  const connect = async () => void (await rxjs.firstValueFrom(node.ready()))
  return { node, connect, close: () => node.close() }
}

/** Opens a ROUTER of zeromq.js at a free port, with CURVE where there are keys. */
export async function openRouter(options = {}, { keys } = {}) {
  const { Router } = await import('zeromq')
  const curve = keys && { curveServer: true, curveSecretKey: keys.far.secretKey }
  const socket = new Router({ linger: 0, ...options, ...curve })
  await socket.bind('tcp://127.0.0.1:*')
  return { socket, address: socket.lastEndpoint, close: () => socket.close() }
}

/** Opens a DEALER of zeromq.js, which connects to a ROUTER. */
export async function openDealer(options = {}, { keys } = {}) {
  const { Dealer } = await import('zeromq')
  const curve = keys && {
    curveServerKey: keys.far.publicKey,
    curvePublicKey: keys.near.publicKey,
    curveSecretKey: keys.near.secretKey,
  }
  const socket = new Dealer({ linger: 0, ...options, ...curve })
  return { socket, connect: (address) => socket.connect(address), close: () => socket.close() }
}

/** Opens a connection of nats.js to the server of this benchmark. */
export async function openNats({ natsUrl }) {
  const { connect } = await import('@nats-io/transport-node')
  const connection = await connect({ servers: natsUrl })
  return { connection, close: () => connection.close() }
}

/**
 * Opens a broker of Moleculer with TCP, its fastest transporter, and its defaults: JSON, no
 * metrics, no tracing. Only the log is off, and addresses are given instead of discovered over UDP.
 *
 * @param known addresses by node; undefined for the end that waits for the other
 */
export async function openMoleculer(nodeID, { known, services = [] }) {
  const { ServiceBroker } = (await import('moleculer')).default
  const transporter = {
    type: 'TCP',
    options: { udpDiscovery: false, urls: known ?? [], gossipPeriod: 1, useHostname: false },
  }
  const broker = new ServiceBroker({ nodeID, transporter, logger: false })
  for (const service of services) broker.createService(service)
  await broker.start()
  return { broker, address: `127.0.0.1:${broker.transit.tx.opts.port}`, close: () => broker.stop() }
}

/** Creates the pairs of both sides, where a benchmark runs with keys. */
export async function worldOf(withKeys, hardened) {
  if (!withKeys) return { hardened }
  const { curveKeyPair } = await import('zeromq')
  return { hardened, keys: { near: curveKeyPair(), far: curveKeyPair() } }
}

/** The contenders that run with keys: CURVE on bare sockets is what the keys of rx-cluster use. */
export const KEYED = ['rx-cluster', 'raw zeromq']

/** Runs `use` with the URL of a NATS server, or with an empty object if it is not installed. */
export async function withNatsServer(use, settings = '') {
  if (absence('nats.js request') !== undefined) return use({})
  // The server must not disconnect a subscriber that lags behind as a slow consumer.
  const server = await startNats(`max_pending: 1GB\n${settings}`)
  try {
    return await use({ natsUrl: server.url })
  } finally {
    server.close()
  }
}
