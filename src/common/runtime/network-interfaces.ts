/**
 * The network interfaces of this machine. A sandbox may refuse to list them although its sockets
 * work, as a systemd unit does if its `RestrictAddressFamilies` lacks `AF_NETLINK`.
 */
import { constants, networkInterfaces } from 'node:os'

/** Returns the addresses of each interface by its name, or no interface if the list is refused. */
export function listInterfaces(): ReturnType<typeof networkInterfaces> {
  try {
    return networkInterfaces()
  } catch {
    // A caller that cannot do without an address fails with its own advice.
    return {}
  }
}

/** Returns whether the list is refused because this process may not use `AF_NETLINK`. */
export function lacksNetlink(): boolean {
  try {
    networkInterfaces()
    return false
  } catch (error) {
    return Math.abs((error as NodeJS.ErrnoException).errno ?? 0) === constants.errno.EAFNOSUPPORT
  }
}
