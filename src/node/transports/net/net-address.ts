/** Endpoints as `node:net` takes them. */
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
 * Returns the address that libzmq would use: a name is that of a network interface.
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
  // Node.js 20 pads the name of an abstract socket, and libzmq does not.
  if (name === '*' || name.startsWith('@')) {
    const problem = 'a hardened node needs a file path here, not * or an abstract socket name'
    throw systemError('EINVAL', `ipc://${name}: ${problem}`)
  }
  // `node:net` refuses a path that could be a port.
  return { path: Number.isNaN(Number(name)) ? name : `./${name}` }
}

/**
 * Returns the address at which libzmq would listen. A name that no network interface has is looked
 * up as a host name, for its IPv4 address.
 *
 * @throws Error with the code `ENODEV` if that fails, and those of `netAddressOf`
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
