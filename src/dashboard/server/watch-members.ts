/** Follows the members of a cluster that the dashboard has joined: its peers come and go. */
import { type Observable, endWith, filter, finalize, mergeMap, takeUntil } from 'rxjs'
import { regularPids } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { servicesOf } from '../../common/ports/node-services.ts'
import type { NodeView } from './view.ts'
import { watchNode } from './watch-node.ts'

/** Returns whether a client has joined without a config. */
export function hasJoined(client: ClusterNode): boolean {
  return servicesOf(client)?.hasChosenPid === true
}

/** Emits every report, and the state `removed` when the client has forgotten a member. */
export function watchMembers(client: ClusterNode): Observable<NodeView> {
  const watched = new Set<Pid>()
  return client.peers.pipe(
    mergeMap(regularPids),
    filter((pid) => !watched.has(pid)),
    mergeMap((pid) => {
      watched.add(pid)
      return watchNode(client, pid).pipe(
        takeUntil(client.peers.pipe(filter((peers) => !peers.has(pid)))),
        endWith<NodeView, NodeView[]>({ pid, state: 'removed' }),
        finalize(() => watched.delete(pid)),
      )
    }),
  )
}
