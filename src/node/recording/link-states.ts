/** Follows the state of each link through the events of a node. */
import type { LinkState } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'

/** The events that change the links. */
type LinkChange =
  | { readonly type: 'link'; readonly peer: Pid; readonly state: LinkState }
  | { readonly type: 'peers'; readonly peers: readonly { readonly pid: Pid }[] }

/** Applies an event to the states. For a link event, returns the previous state of that link. */
export function applyToLinks(
  states: Map<Pid, LinkState>,
  event: LinkChange,
): LinkState | undefined {
  if (event.type === 'link') {
    const previous = states.get(event.peer)
    states.set(event.peer, event.state)
    return previous
  }
  // A peer that is added again has a new link.
  const pids = new Set(event.peers.map(({ pid }) => pid))
  for (const pid of states.keys()) if (!pids.has(pid)) states.delete(pid)
  return undefined
}
