/**
 * The network interfaces of this machine. A sandbox may refuse to list them although its sockets
 * work, as a systemd unit does if its `RestrictAddressFamilies` lacks `AF_NETLINK`.
 */
import { constants, networkInterfaces } from 'node:os'

/**
 * Returns the addresses of each network interface, keyed by its name. The result is empty if the
 * system refuses to list them.
 */
export function listInterfaces(): ReturnType<typeof networkInterfaces> {
  try {
    return networkInterfaces()
  } catch {
    // Swallow the error, because a caller that needs an address reports its own, more helpful one.
    return {}
  }
}

/** Returns whether listing the interfaces fails because this process may not use `AF_NETLINK`. */
export function lacksNetlink(): boolean {
  try {
    networkInterfaces()
    return false
  } catch (error) {
    return Math.abs((error as NodeJS.ErrnoException).errno ?? 0) === constants.errno.EAFNOSUPPORT
  }
}
