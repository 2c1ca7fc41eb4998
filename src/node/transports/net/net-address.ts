/** Endpoints as `node:net` takes them. */
import { isIP } from 'node:net'
import { networkInterfaces } from 'node:os'
import type { Endpoint } from '../../../common/model/endpoint.ts'
import { systemError } from './system-error.ts'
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
  if ('host' in endpoint) return { host: ipOf(endpoint.host), port: endpoint.port }
  const { name } = endpoint
  // Node.js 20 pads the name of an abstract socket, and libzmq does not.
  if (name === '*' || name.startsWith('@')) {
    const problem = 'a hardened node needs a file path here, not * or an abstract socket name'
    throw systemError('EINVAL', `ipc://${name}: ${problem}`)
  }
  // `node:net` refuses a path that could be a port.
  return { path: Number.isNaN(Number(name)) ? name : `./${name}` }
}

function ipOf(host: string): string {
  if (host === '*') return '0.0.0.0'
  if (host.toLowerCase() === 'localhost') return '127.0.0.1'
  if (isIP(withoutBrackets(host)) !== 0) return withoutBrackets(host)
  const ip = networkInterfaces()[host]?.find(({ family }) => family === 'IPv4')?.address
  if (ip === undefined) throw systemError('ENODEV', `${host} is not a network interface`)
  return ip
}
