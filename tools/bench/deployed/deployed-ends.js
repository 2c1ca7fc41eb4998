/** Both ends of each contender: the far one echoes small objects, and acknowledges large ones. */
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { readPems } from '../../harness/certificates.js'
import { messageOf, openOverNats, openRxCluster } from '../runner/contenders.js'

export const LARGE_BYTES = 2 ** 20
const TIMEOUT_MS = 30_000

export const ends = {
  hardened: rxCluster(openRxCluster),
  tls: rxCluster(openOverTls),
  'over nats': rxCluster(openOverNats),
  'tls, to a pid': defined(openOverTls, false),
  'tls, to oneOf': defined(openOverTls, true),

  /** Unary calls with protocol buffers. */
  grpc: {
    far: async ({ files }) => {
      const { grpc, Bench, ca, cert, key } = await loadGrpc(files)
      const server = new grpc.Server()
      server.addService(Bench.service, {
        Echo: ({ request }, reply) => reply(null, request),
        Take: ({ request }, reply) => {
          checkLarge(request.data)
          reply(null, {})
        },
      })
      const credentials = grpc.ServerCredentials.createSsl(
        ca,
        [{ cert_chain: cert, private_key: key }],
        true,
      )
      const address = await promisify(server.bindAsync).call(server, '127.0.0.1:0', credentials)
      return { address, close: () => server.forceShutdown() }
    },
    near: async ({ files }) => {
      const { grpc, Bench, ca, cert, key } = await loadGrpc(files)
      const [echo, take] = [Bench.prototype.Echo, Bench.prototype.Take].map((call) =>
        promisify(call),
      )
      let client
      return {
        connect: (port) => {
          client = new Bench(`127.0.0.1:${port}`, grpc.credentials.createSsl(ca, key, cert), {
            'grpc.enable_http_proxy': 0,
            'grpc.ssl_target_name_override': 'localhost',
          })
        },
        rate: rateOf(
          (message) => echo.call(client, message),
          (data) => take.call(client, { data }),
        ),
        close: () => client.close(),
      }
    },
  },

  /** Requests with JSON or bytes, through the server. */
  'nats.js': {
    far: async (world) => {
      const connection = await connectNats(world)
      connection.subscribe('echo', {
        callback: (_, message) => message.respond(JSON.stringify(message.json())),
      })
      connection.subscribe('take', {
        callback: (_, message) => {
          checkLarge(message.data)
          message.respond()
        },
      })
      await connection.flush()
      return { close: () => connection.close() }
    },
    near: async (world) => {
      const connection = await connectNats(world)
      const ask = (subject, data) => connection.request(subject, data, { timeout: TIMEOUT_MS })
      return {
        rate: rateOf(
          async (message) => (await ask('echo', JSON.stringify(message))).json(),
          (data) => ask('take', data),
        ),
        close: () => connection.close(),
      }
    },
  },
}

/**
 * `request` and `replyWith` for small objects, `deliver` for large ones.
 *
 * @param {typeof openRxCluster} open
 */
function rxCluster(open) {
  return {
    far: async (world) => {
      const { library } = await import('../runner/adapters.js')
      const { node, ...rest } = await open(2, world)
      const answer = ({ msg }) => {
        if (!ArrayBuffer.isView(msg)) return [msg]
        checkLarge(msg)
        return []
      }
      node.inbox.pipe(library.replyWith(node, answer)).subscribe()
      return rest
    },
    near: async (world) => {
      const { library, rxjs } = await import('../runner/adapters.js')
      const { node, ...rest } = await open(1, world)
      const rate = rateOf(
        async (msg) => (await rxjs.firstValueFrom(library.request(node, { pid: 2, msg }))).msg,
        (msg) => rxjs.firstValueFrom(node.deliver({ pid: 2, msg })),
      )
      return { ...rest, rate }
    },
  }
}

/**
 * `request` and `handle` with a definition, for small objects and large ones.
 *
 * @param {typeof openRxCluster} open
 * @param {boolean} isBalanced whether calls go to `oneOf()` instead of a pid
 */
function defined(open, isBalanced) {
  const isAny = () => true
  const definition = { name: 'echo', request: isAny, reply: isAny }
  return {
    far: async (world) => {
      const { library } = await import('../runner/adapters.js')
      const { node, ...rest } = await open(2, world)
      const answer = ({ msg }) => (ArrayBuffer.isView(msg) ? checkLarge(msg) : msg)
      const Echo = library.defineRequest(definition)
      library.handle(node, Echo, answer, { offer: isBalanced }).subscribe()
      return rest
    },
    near: async (world) => {
      const { library, rxjs } = await import('../runner/adapters.js')
      const { node, ...rest } = await open(1, world)
      const [Echo, target] = [library.defineRequest(definition), isBalanced ? library.oneOf() : 2]
      const ask = async (msg) =>
        (await rxjs.firstValueFrom(library.request(node, target, Echo, msg))).msg
      return { ...rest, rate: rateOf(ask, ask) }
    },
  }
}

/** @type {typeof openRxCluster} */
async function openOverTls(pid, { tls }) {
  const { library, rxjs } = await import('../runner/adapters.js')
  const config = { cluster: 'bench', endpoint: 'tls://127.0.0.1:1', bind: 'tls://127.0.0.1:0' }
  const node = await library.createNode(config, pid, { tls, hardened: true })
  return {
    node,
    address: await rxjs.firstValueFrom(node.bound()),
    connect: async (endpoint) => {
      node.addPeer({ pid: pid === 1 ? 2 : 1, endpoint })
      await rxjs.firstValueFrom(node.ready())
    },
    close: () => node.close(),
  }
}

/** @param {import('../../harness/certificates.js').Files} files */
async function loadGrpc(files) {
  const grpc = await import('@grpc/grpc-js')
  const { loadSync } = await import('@grpc/proto-loader')
  const path = fileURLToPath(new URL('deployed.proto', import.meta.url))
  const { Bench } = grpc.loadPackageDefinition(loadSync(path, { defaults: true }))
  const { ca, cert, key } = readPems(files)
  return { grpc, Bench, ca: Buffer.from(ca), cert: Buffer.from(cert), key: Buffer.from(key) }
}

/** @param {{ natsUrl: string, files: object }} world */
async function connectNats({ natsUrl, files }) {
  const { connect } = await import('@nats-io/transport-node')
  return connect({ servers: natsUrl, tls: files })
}

/**
 * @param {(message: object) => Promise<{ sequence: number }>} echo
 * @param {(data: Buffer) => Promise<unknown>} take
 * @returns {(load: { pending: number, isLarge?: boolean }, ms: number) => Promise<number>} measures
 *   calls per second
 */
function rateOf(echo, take) {
  return async ({ pending, isLarge }, ms) => {
    const startMs = performance.now()
    let next = 0
    const caller = async () => {
      do {
        const sequence = next++
        if (isLarge) await take(Buffer.allocUnsafeSlow(LARGE_BYTES).fill(sequence & 0xff))
        else if ((await echo(messageOf(sequence))).sequence !== sequence) {
          throw new Error(`request ${sequence} got the reply to another one`)
        }
      } while (performance.now() - startMs < ms)
    }
    await Promise.all(Array.from({ length: pending }, caller))
    return (1_000 * next) / (performance.now() - startMs)
  }
}

/** Exits, because a contender would turn an exception into a reply. @param {Uint8Array} data */
function checkLarge(data) {
  if (data.length === LARGE_BYTES && data[0] === data.at(-1)) return
  console.error('a large message is damaged')
  process.exit(1)
}
