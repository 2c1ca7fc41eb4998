/** A Socket.IO server on a node, which runs the functions that its test sends. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createNode, joinCluster } from 'rx-cluster'
import { createAdapter } from 'rx-cluster/socket.io'
import { Server } from 'socket.io'
import { disconnect, serveCommands, settings } from '../../tools/harness/child-commands.js'

const node = settings.join ? await joinCluster(settings.join) : await createNode(settings.config, settings.pid)
const http = createServer()
const io = new Server(http, { adapter: createAdapter(node), cleanupEmptyChildNamespaces: true })
/** What the functions of a test have noted. */
const notes = []
const warnings = []
process.on('warning', ({ message }) => warnings.push(message))
io.of(/^\/team-/).on('connection', async (socket) => {
  socket.emit('team', (await socket.nsp.fetchSockets()).length)
})
await once(http.listen(0, '127.0.0.1'), 'listening')

serveCommands(
  {
    run: ({ source, args }) => new Function(`return ${source}`)()({ io, node, notes, warnings }, ...args),
    close: async () => {
      await io.close()
      await node.close()
      disconnect()
    },
  },
  http.address().port,
)
