/** A Socket.IO server, or the client of one. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { setImmediate } from 'node:timers/promises'
import { library as rx, requireOfBuild } from '../runner/adapters.js'
import { messageOf } from '../runner/contenders.js'
import { serve } from '../runner/worker-pool.js'
import { paced } from './deployment.js'

const HOST = '127.0.0.1'

let io
let received = 0
/** The count of broadcasts that the benchmark waits for, and what to call then. */
let awaited

/** @type {(end: any) => Promise<Function>} */
async function adapterOf({ pid, config, options, redis }) {
  if (redis === undefined) return requireOfBuild('./socket.io.js').createAdapter(await rx.createNode(config, pid, options))
  const load = createRequire(import.meta.url)
  const { Redis } = load('ioredis')
  // The adapter of each namespace adds listeners.
  const connect = () => new Redis(redis.port, HOST).setMaxListeners(0)
  return load('@socket.io/redis-adapter').createAdapter(connect(), connect())
}

serve(
  {
    listen: async (end) => {
      const http = createServer()
      io = new (requireOfBuild('socket.io').Server)(http, { adapter: await adapterOf(end) })
      for (let index = 0; index < end.namespaces; index++) io.of(`/idle-${index}`)
      await once(http.listen(0, HOST), 'listening')
      return http.address().port
    },
    connect: async (port) => {
      const socket = requireOfBuild('socket.io-client').io(`http://${HOST}:${port}`, { transports: ['websocket'] })
      socket.on('news', () => ++received === awaited?.count && awaited.resolve())
      await once(socket, 'connect')
    },
    findClients: async (count) => {
      while ((await io.fetchSockets()).length < count) await setImmediate()
    },
    broadcast: async ({ count, burst, isPaced }) => {
      if (isPaced) return paced(count, () => io.emit('news', messageOf(received++)))
      for (let sent = 1; sent <= count; sent++) {
        io.emit('news', messageOf(received++))
        // The sender waits until the other servers have had a burst.
        if (sent % burst === 0) await io.fetchSockets()
      }
    },
    fetch: async ({ count, isPaced }) => {
      if (isPaced) return paced(count, () => io.fetchSockets())
      while (count-- > 0) received += (await io.fetchSockets()).length
    },
    hear: async (count) => {
      if (received < count) await new Promise((resolve) => (awaited = { count, resolve }))
      received = 0
      awaited = undefined
    },
  },
  () => received,
)
