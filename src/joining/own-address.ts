/** Finds the address at which the members can reach this machine. */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { isIP } from 'node:net'
import { networkInterfaces } from 'node:os'
import { ClusterError } from '../model/cluster-error.ts'
import { type HostEndpoint, isLoopback } from '../model/endpoint.ts'
import { hostOf } from './look-up.ts'

const ROUTES_MAX = 4
const ROUTE_TIMEOUT_MS = 1_000

/**
 * Returns the address by which the system routes to the members. If none of them has a route,
 * returns the only address of this machine.
 *
 * @returns rejects with `DISCOVERY_FAILED` if there are several, or none
 */
export async function ownAddress(members: readonly HostEndpoint[]): Promise<string> {
  const own = Object.values(networkInterfaces())
    .flatMap((list = []) => list)
    .filter(({ internal, address }) => !internal && !address.startsWith('fe80:'))
  const listed = own.find(({ address }) => members.some(({ host }) => host === hostOf(address)))
  if (listed !== undefined) return listed.address
  const routes = await Promise.all(members.slice(0, ROUTES_MAX).map(routeTo))
  const sources = routes.filter((address) => address !== undefined)
  // A machine may resolve its own name to loopback.
  const remote = sources.find((address) => !isLoopback(`tcp://${hostOf(address)}:1`))
  const routed = remote ?? (sources.length === routes.length ? sources[0] : undefined)
  if (routed !== undefined) return routed
  const ipv4 = own.filter(({ family }) => family === 'IPv4')
  const addresses = (ipv4.length > 0 ? ipv4 : own).map(({ address }) => address)
  if (addresses.length === 1) return addresses[0] as string
  const has = addresses.length === 0 ? 'no address' : `several addresses (${addresses.join(', ')})`
  const found = `there is no route to any member and this machine has ${has}`
  const advice = 'check the dns and seeds options, pass the host option, or set POD_IP'
  const message = `cannot choose this node's address, because ${found}: ${advice}`
  throw new ClusterError('DISCOVERY_FAILED', message)
}

/** Connecting a UDP socket chooses a source address, and sends nothing. */
async function routeTo({ host, port }: HostEndpoint): Promise<string | undefined> {
  const address = host.replace(/^\[|\]$/g, '')
  const family = isIP(address)
  const types = family === 0 ? (['udp4', 'udp6'] as const) : ([`udp${family as 4 | 6}`] as const)
  for (const type of types) {
    const socket = createSocket(type)
    try {
      socket.connect(port, address)
      await once(socket, 'connect', { signal: AbortSignal.timeout(ROUTE_TIMEOUT_MS) })
      return socket.address().address
    } catch {
      // The node reports a member that it cannot reach when it asks that member.
    } finally {
      socket.close()
    }
  }
  return undefined
}
