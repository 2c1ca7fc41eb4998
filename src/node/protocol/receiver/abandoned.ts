/**
 * Finds incoming connections that their callers have abandoned, because ZeroMQ does not report
 * closed connections.
 */
import type { ConnectionId } from '../../../common/ports/transport.ts'
import type { Receiver } from './receiver-state.ts'

/**
 * The silence after which a connection without sessions is forgotten. It exceeds the handshake
 * timeout. A caller that is still connected is asked for HELLO again.
 */
const ABANDONED_MS = 10_000

/** Returns the connections that carry no session, and have been silent for `ABANDONED_MS`. */
export function abandonedConnections(
  { requesting, handshakes, sessions }: Receiver,
  nowMs: number,
): ConnectionId[] {
  const silentSinceMs = nowMs - ABANDONED_MS
  const abandoned: ConnectionId[] = []
  for (const [connection, { askedMs }] of requesting) {
    if (askedMs <= silentSinceMs && !handshakes.has(connection)) abandoned.push(connection)
  }
  for (const [connection, { heardMs, pids }] of handshakes) {
    if (heardMs > silentSinceMs) continue
    const isUsed = pids.some((pid) => {
      const session = sessions.get(pid)
      return session?.connection === connection || session?.formerConnection === connection
    })
    if (!isUsed) abandoned.push(connection)
  }
  return abandoned
}
