/** A config of nodes on free loopback ports. */
import { type AddressInfo, createServer } from 'node:net'
import { once } from 'node:events'

/**
 * Returns a config with the pids 1 to `count`, each on a port that is free now. Another process may
 * take a port before the node binds it: if so, retry with a new config.
 *
 * @param clients the number of occasional clients, which take the following pids
 */
export async function localConfig(count: number, clients = 0): Promise<object> {
  // Hold all ports at once, so that no two nodes get the same port.
  const servers = Array.from({ length: count + clients }, () =>
    createServer().listen(0, '127.0.0.1'),
  )
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const ports = servers.map((server) => (server.address() as AddressInfo).port)
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return {
    cluster: 'demo',
    peers: ports.map((port, index) => ({
      pid: index + 1,
      endpoint: `tcp://127.0.0.1:${port}`,
      ...(index >= count && { occasional: true }),
    })),
  }
}
