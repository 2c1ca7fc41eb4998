/** Converts endpoints to the addresses that `node:net` takes. */
import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import type { Endpoint } from '../../../common/model/endpoint.ts'
import { messageOf } from '../../../common/base/thrown-text.ts'
import { systemError } from '../../../common/base/system-error.ts'
import { listInterfaces } from '../../../common/runtime/network-interfaces.ts'
import { withoutBrackets } from './address.ts'

/** Where a socket of `node:net` listens or connects. */
export type NetAddress =
  { readonly host: string; readonly port: number } | { readonly path: string }

/**
 * Converts an endpoint to an address. As in libzmq, a host name is taken as the name of a network
 * interface.
 *
 * @throws Error with the code `ENODEV` for other names, `EINVAL` for ipc without a file
 */
export function netAddressOf(endpoint: Endpoint): NetAddress {
  if ('host' in endpoint) {
    const host = ipOf(endpoint.host)
    if (host !== undefined) return { host, port: endpoint.port }
    throw systemError('ENODEV', `${endpoint.host} is not a network interface`)
  }
  const { name } = endpoint
  // Refuse an abstract socket, because Node.js 20 pads its name and libzmq does not, so they would
  // not match.
  if (name === '*' || name.startsWith('@')) {
    const problem = 'a hardened node needs a file path here, not * or an abstract socket name'
    throw systemError('EINVAL', `ipc://${name}: ${problem}`)
  }
  // Prefix a numeric path with `./`, because `node:net` rejects a path that looks like a port.
  return { path: Number.isNaN(Number(name)) ? name : `./${name}` }
}

/**
 * Returns the address at which libzmq would listen. If the host is not the name of a network
 * interface, it is resolved to an IPv4 address.
 *
 * @throws Error with the code `ENODEV` if the host cannot be resolved, or any error of
 *   `netAddressOf`
 */
export async function listenAddressOf(endpoint: Endpoint): Promise<NetAddress> {
  if (!('host' in endpoint)) return netAddressOf(endpoint)
  const { host, port } = endpoint
  try {
    return { host: ipOf(host) ?? (await lookup(host, { family: 4 })).address, port }
  } catch (error) {
    throw systemError('ENODEV', messageOf(error))
  }
}

function ipOf(host: string): string | undefined {
  if (host === '*') return '0.0.0.0'
  if (host.toLowerCase() === 'localhost') return '127.0.0.1'
  if (isIP(withoutBrackets(host)) !== 0) return withoutBrackets(host)
  return listInterfaces()[host]?.find(({ family }) => family === 'IPv4')?.address
}
