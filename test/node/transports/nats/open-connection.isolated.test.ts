/** The errors of a first connection to NATS. */
import { once } from 'node:events'
import { type AddressInfo, type Socket, createServer } from 'node:net'
import { expect, it, onTestFinished, vi } from 'vitest'
import { openConnection } from '../../../../src/node/transports/nats/open-connection.ts'

const FULL = "-ERR 'maximum connections exceeded'\r\n"

/** Connects to a server that runs `greet`, and skips the client's timeout once that is done. */
async function errorOf(scheme: string, greet: (socket: Socket) => unknown): Promise<unknown> {
  const server = createServer((socket) => socket.on('error', () => undefined).resume())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => {
    vi.useRealTimers()
    server.close()
  })
  const servers = [`${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}`]
  const failed = openConnection({ servers }, () => undefined).catch(String)
  const [socket] = await once(server, 'connection')
  await greet(socket)
  vi.advanceTimersByTime(5_000)
  return failed
}

it.each(['nats', 'tls'])(
  'on %s://, names the reason for which the server closed',
  async (scheme) => {
    const info = `INFO ${JSON.stringify({ version: '2.9.0', tls_required: scheme === 'tls' })}\r\n`
    const refuse = (socket: Socket) =>
      new Promise((done) => socket.end(info + FULL).on('close', done))
    expect(await errorOf(scheme, refuse)).toMatch(
      /TRANSPORT_UNAVAILABLE.*closed the connection \(maximum connections exceeded\)/,
    )
  },
)

it('names both ways to reach a server that waits for TLS', async () => {
  expect(await errorOf('tls', () => undefined)).toMatch(
    /\(timeout\).*handshake_first.*handshakeFirst/,
  )
})

it("leaves the client's classes as they were, because the application may share them", async () => {
  const { prototype } = Reflect.get(await import('@nats-io/transport-node'), 'ProtocolHandler')
  const { dialLoop } = prototype
  await errorOf('tls', () => undefined)
  expect(prototype.dialLoop).toBe(dialLoop)
})
