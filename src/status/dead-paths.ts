/**
 * Finds dead paths: connections for streams and topics that have failed while the main link is up.
 *
 * A path recovers when its connection works again, or a new connection has worked for 8 s. Peers
 * that have closed, or do not use the path, are ignored.
 */
import type { Links } from '../common/model/peer.ts'
import type { Flow } from '../services/flow/flow.ts'
import type { DeadPath } from './node-status.ts'

/**
 * How long a connection must be failing to be reported. A mere reconnection is done within the 5 s
 * of one handshake.
 */
const DEAD_SECONDS = 10

/** @param seconds how long a connection must have been failing */
export function deadPaths(
  flow: Flow | undefined,
  links: Links,
  seconds: number = DEAD_SECONDS,
): DeadPath[] {
  return [...(flow?.mesh.peers.values() ?? [])].flatMap(({ pid, path }) => {
    const link = links.get(pid)
    if (path.failedSeconds < seconds || link?.state !== 'up' || link.occasional) return []
    const { isStalled, reason } = path
    return { pid, isStalled, reason, ageMs: 1_000 * path.failedSeconds }
  })
}
