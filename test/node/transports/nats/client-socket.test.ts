/** The parts that depend on how the NATS client is built. */
import { once } from 'node:events'
import { type AddressInfo, type Socket, connect, createServer } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { destroySocket, isEncrypted } from '../../../../src/node/transports/nats/client-socket.ts'
import { withoutLeakedSockets } from '../../../../src/node/transports/nats/old-client.ts'

it.each([{}, { protocol: {} }, { protocol: { transport: { socket: {} } } }])(
  'with the internals %j, assumes TLS only if the server requires it',
  (internals) => {
    const infos = [undefined, { tls_available: true }, { tls_required: true }]
    expect(infos.map((info) => isEncrypted({ ...internals, info } as never))).toEqual([
      false,
      false,
      true,
    ])
    expect(() => destroySocket(internals as never)).not.toThrow()
  },
)

it("ends a failed attempt's socket in mid-handshake, and spares the application's", async () => {
  const server = createServer((socket) => socket.on('error', () => undefined).write('INFO'))
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const dial = () => connect((server.address() as AddressInfo).port, '127.0.0.1')
  let own: Socket | undefined
  const attempt = withoutLeakedSockets(async () => {
    await Promise.resolve()
    await once((own = dial()), 'data')
    throw new Error('timeout')
  })
  const other = dial()
  onTestFinished(() => void other.destroy())
  await expect(attempt).rejects.toThrow('timeout')
  expect([own?.destroyed, other.destroyed]).toEqual([true, false])
})
