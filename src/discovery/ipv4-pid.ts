/** Pids from IPv4 addresses, for members that all have the same name. */
import { isIPv4 } from 'node:net'
import { networkInterfaces } from 'node:os'
import { ClusterError } from '../model/cluster-error.ts'
import type { Pid } from '../model/pid.ts'

/**
 * Returns the pid of an IPv4 address: its last three numbers, as 24 bits. 10.0.1.2 is 258.
 *
 * @returns undefined where it is no such address, or its last three numbers are 0
 */
export function pidOfAddress(address: string): Pid | undefined {
  if (!isIPv4(address)) return undefined
  const [, second = 0, third = 0, fourth = 0] = address.split('.').map(Number)
  return second * 2 ** 16 + third * 2 ** 8 + fourth || undefined
}

/**
 * Returns the pid of this process by its IPv4 address, as `dns` gives it to peers without an
 * ordinal: the last three numbers of the address, so 10.0.1.2 is node 258.
 *
 * ```ts usage
 * const node = await createNode({ cluster: 'orders', endpoint }, ipv4Pid())
 * ```
 *
 * All members must be in one network whose addresses begin with the same number. A member that gets
 * another address is another pid.
 *
 * @param address default: that of `ipv4Address`
 * @throws ClusterError `DISCOVERY_FAILED` where there is none, or several
 */
export function ipv4Pid(address: string = ipv4Address()): Pid {
  const pid = pidOfAddress(address)
  if (pid !== undefined) return pid
  const message = `${address} is no IPv4 address of a machine: pass one, or set POD_IP`
  throw new ClusterError('DISCOVERY_FAILED', message)
}

/**
 * Returns the IPv4 address at which other machines reach this one: that of `POD_IP`, or the only
 * one besides loopback. A node without a config needs it for its `endpoint`. `POD_IP` is returned as
 * it is: in an IPv6 cluster, put it in brackets.
 *
 * @throws ClusterError `DISCOVERY_FAILED` where there is none, or several
 */
export function ipv4Address(): string {
  if (process.env['POD_IP']) return process.env['POD_IP']
  const addresses = Object.values(networkInterfaces())
    .flatMap((list = []) => list)
    .filter(({ family, internal }) => family === 'IPv4' && !internal)
    .map(({ address }) => address)
  const [address] = addresses
  if (address !== undefined && addresses.length === 1) return address
  const found = addresses.length === 0 ? 'none' : addresses.join(', ')
  const message = `which IPv4 address is that of this node? Found ${found}: pass one, or set POD_IP`
  throw new ClusterError('DISCOVERY_FAILED', message)
}
