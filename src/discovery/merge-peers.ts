/** Merges lists of peers, in which two members may claim one pid. */
import type { Peer, Peers } from '../common/model/peer.ts'
import type { Pid } from '../common/model/pid.ts'
import type { SourceReports } from './source-reports.ts'
import { frozenMap } from '../common/base/frozen-map.ts'

/**
 * Returns a function that makes a map of a list: the first peer with a pid counts. Others with
 * another endpoint are reported, once until they are gone.
 */
export function mergerOf(reports: SourceReports): (peers: readonly Peer[]) => Peers {
  let reported = new Set<string>()
  return (peers) => {
    const merged = new Map<Pid, Peer>()
    const conflicts = new Set<string>()
    for (const peer of peers) {
      const { pid, endpoint } = peer
      const first = merged.get(pid)
      if (first === undefined) merged.set(pid, peer)
      else if (first.endpoint !== endpoint) {
        const conflict = `${pid} ${endpoint}`
        if (!reported.has(conflict)) reports.pidTaken(pid, [first.endpoint, endpoint])
        conflicts.add(conflict)
      }
    }
    reported = conflicts
    return frozenMap(merged)
  }
}
