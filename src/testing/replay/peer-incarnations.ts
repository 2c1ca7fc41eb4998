/** The incarnations of the peers in a recording, and when each one starts. */
import type { Incarnation } from '../../common/model/envelope.ts'
import type { Peer } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { Recording } from '../../node/recording/recording.ts'

/**
 * An incarnation that starts just after the event at `afterIndex`, or at the beginning if that is
 * -1.
 */
export interface PeerIncarnation {
  readonly pid: Pid
  readonly incarnation: Incarnation
  readonly afterIndex: number
}

/**
 * Returns when each incarnation of each peer starts.
 *
 * A later incarnation starts when the link goes down after the previous incarnation's last message.
 * If the link does not go down, the incarnation starts just before its own first message. A peer
 * that sent nothing gets a synthetic incarnation.
 */
export function peerIncarnationsOf(recording: Recording): readonly PeerIncarnation[] {
  const { peers, events } = recording
  const incarnations: PeerIncarnation[] = []
  const current = new Map<Pid, Incarnation>()
  const downSince = new Map<Pid, number>()
  const knownPids = new Set(peers.map(({ pid }) => pid))
  for (const [index, event] of events.entries()) {
    if (event.type === 'link') {
      knownPids.add(event.peer)
      if (event.state === 'down' && !downSince.has(event.peer)) downSince.set(event.peer, index)
    } else if (event.type === 'peers') {
      for (const { pid } of event.peers) knownPids.add(pid)
    } else if (event.type === 'received' && event.from !== recording.pid) {
      const { from: pid, incarnation } = event
      const previous = current.get(pid)
      if (previous !== incarnation) {
        const afterIndex = previous === undefined ? -1 : (downSince.get(pid) ?? index - 1)
        incarnations.push({ pid, incarnation, afterIndex })
      }
      current.set(pid, incarnation)
      downSince.delete(pid)
    }
  }
  const silentPids = [...knownPids].filter((pid) => !current.has(pid))
  const synthetic = silentPids.map((pid) => ({
    pid,
    incarnation: syntheticIncarnation(pid),
    afterIndex: -1,
  }))
  return [...synthetic, ...incarnations].toSorted((a, b) => a.afterIndex - b.afterIndex)
}

/** Returns every peer in the recording, with each of its endpoints, oldest first. */
export function allPeersIn({ peers, events }: Recording): readonly Peer[] {
  return [...peers, ...events.flatMap((event) => (event.type === 'peers' ? event.peers : []))]
}

function syntheticIncarnation(pid: Pid): Incarnation {
  return pid.toString(16).padStart(16, '0') as Incarnation
}
