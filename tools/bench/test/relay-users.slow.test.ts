/** The users of `bench -- relay`, at a relay that loses webhooks. */
import { once } from 'node:events'
import { type ServerResponse, createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, it, onTestFinished } from 'vitest'
import { Child } from '../../harness/child.js'

const USERS = new URL('../relay/relay-users.js', import.meta.url)

it('a webhook counts as lost if one stream lacks it', async () => {
  const streams: ServerResponse[] = []
  let posts = 0
  const server = createServer((request, response) => {
    if (request.method === 'GET') {
      streams.push(response)
      response.flushHeaders()
      return
    }
    void text(request).then((body) => {
      const reached = ++posts % 5 === 0 ? streams.slice(1) : streams
      for (const stream of reached) stream.write(`data: ${body}\n\n`)
      response.writeHead(204).end()
    })
  })
  const users = new Child('users', USERS)
  onTestFinished(async () => {
    await users.kill()
    server.close()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo

  await users.ask('connect', { value: [port, port, port] })
  const outcome: unknown = await users.ask('saturate', { value: { pending: 2, count: 10 } })

  expect(outcome).toMatchObject({ sent: 10, lost: 2 })
}, 60_000)
