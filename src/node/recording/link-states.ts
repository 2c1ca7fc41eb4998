/** Reconstructs the state of each link from a node's recorded events. */
import type { LinkState } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'

/** A recorded event that affects link states: a link changed, or the set of peers changed. */
type LinkChange =
  | { readonly type: 'link'; readonly peer: Pid; readonly state: LinkState }
  | { readonly type: 'peers'; readonly peers: readonly { readonly pid: Pid }[] }

/** Updates `states` with an event. For a `link` event, returns that link's previous state. */
export function applyToLinks(
  states: Map<Pid, LinkState>,
  event: LinkChange,
): LinkState | undefined {
  if (event.type === 'link') {
    const previous = states.get(event.peer)
    states.set(event.peer, event.state)
    return previous
  }
  // Forget the links of removed peers, so that a peer that is added again starts with a new link.
  const pids = new Set(event.peers.map(({ pid }) => pid))
  for (const pid of states.keys()) if (!pids.has(pid)) states.delete(pid)
  return undefined
}
