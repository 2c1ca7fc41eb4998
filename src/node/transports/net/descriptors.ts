/** Counts the descriptors that connections need, and those that are left. */
import { readFileSync, readdirSync } from 'node:fs'
import type { DescriptorBudget } from '../../../common/ports/transport.ts'

/**
 * The file descriptors that must be free before a socket is opened, because libzmq aborts the
 * process if it runs out. The first socket of a context takes 6, a socket with its monitor 3, a
 * connection 1, and listing the network interfaces 1. The rest is for connections that the I/O
 * threads accept meanwhile.
 */
export const RESERVED_DESCRIPTORS = 16

/**
 * Returns the descriptors that further connections need, and how many are left. Returns undefined
 * if the system has no `/proc`.
 *
 * @param pendingConnections connections whose sockets are about to be opened
 * @param each the number of descriptors per connection
 */
export function descriptorBudget(
  connections: number,
  pendingConnections: number,
  each: number,
): DescriptorBudget | undefined {
  try {
    const limit = Number(
      /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1],
    )
    if (!Number.isInteger(limit)) return undefined
    const open = readdirSync('/proc/self/fd').length
    return {
      needed: connections * each + RESERVED_DESCRIPTORS,
      available: Math.max(0, limit - open - pendingConnections * each),
      limit,
    }
  } catch {
    return undefined
  }
}
