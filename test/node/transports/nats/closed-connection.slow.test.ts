/** Nodes on a connection that the application has opened. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { health, joinCluster } from 'rx-cluster'
import { natsTransport } from 'rx-cluster/nats'
import { client, configOf, failure, open, server, withNats } from './servers.ts'

function warnings() {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => spy.mockRestore())
  return () => spy.mock.calls.map(([text]) => `${text}`).filter((text) => text.includes('is closing'))
}

withNats('an own NATS connection', () => {
  it('closes all its nodes when it gives up, and they say why', async () => {
    const [nats, warned] = [await server(), warnings()]
    const transport = natsTransport(await client(nats.url, { maxReconnectAttempts: 1, reconnectTimeWait: 10 }))
    const nodes = [await open(configOf(nats.url), 1, { transport }), await joinCluster({ cluster: 'shop', nats: {}, transport })]
    await nats.kill()
    for (const node of nodes) await node.closed
    expect(nodes.map((node) => health(node, { min: 0 }).ready)).toEqual([false, false])
    const reasons = nodes.map(({ pid }) => expect.stringMatching(`node ${pid} is closing because its NATS connection has closed for good \\(.+\\)`))
    expect(warned()).toEqual(reasons)
  })

  it('causes no warning if it closes after its node', async () => {
    const [{ url }, warned] = [await server(), warnings()]
    const connection = await client(url)
    await (await open(configOf(url), 1, { transport: natsTransport(connection) })).close()
    await connection.close()
    await connection.closed()
    expect(warned()).toEqual([])
  })

  it('is refused if it is of nats 2', async () => {
    const connection = await client((await server()).url)
    Object.assign(Reflect.get(connection, 'protocol').transport, { version: '2.29.3' })
    expect(() => natsTransport(connection)).toThrow(expect.objectContaining(failure('INVALID_ARGUMENT', 'nats 2.29.3 is not supported')))
  })
})
