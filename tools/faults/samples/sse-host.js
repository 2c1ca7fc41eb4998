/** An instance around `sse.ts`, as the manual describes it. It publishes what is posted to its next port. */
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { isClusterError, joinCluster, publishOne, retainedMap } from 'rx-cluster'
import { firstValueFrom } from 'rxjs'
import { Chat } from './lines.js'
import { serve } from './sse.js'

const port = Number(process.env.PORT)
const address = { host: '127.0.0.1', port: Number(process.env.CLUSTER_PORT) }
const node = await joinCluster({ cluster: 'chat', ...address })

const history = retainedMap(node, Chat)
history.subscribe()
await firstValueFrom(history.whenComplete())

const posts = createServer(async (request, response) => {
  try {
    publishOne(node, Chat, 'room.lobby', await text(request))
    response.writeHead(202).end()
  } catch (error) {
    if (!isClusterError(error, 'INVALID_ARGUMENT')) throw error
    response.writeHead(400).end()
  }
})
posts.listen(port + 1, '127.0.0.1', () => serve(node, () => ['lobby'], port))

process.once('SIGTERM', async () => {
  posts.close().closeAllConnections()
  await node.close()
  process.exit()
})
