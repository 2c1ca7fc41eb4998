/**
 * Waits briefly for a link that goes down. It may only have been reset, and a result that omits its
 * servers would be silently wrong.
 */
import { type Observable, type SchedulerLike, filter, finalize, mergeMap } from 'rxjs'
import { pairwise, takeUntil, tap, timer } from 'rxjs'
import type { Links } from '../common/model/peer.ts'
import type { Pid } from '../common/model/pid.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import type { KnownServers } from './known-servers.ts'

/**
 * How long to wait for a link to recover. After a reset, a TLS link on a busy host takes up to 0.8
 * s to reconnect.
 */
const BREAK_MS = 1_000

/** Forgets the servers of a node once its link has been down for `BREAK_MS`, or it has left. */
export function followBreaks(
  node: ClusterNode,
  servers: KnownServers,
  scheduler: SchedulerLike,
): Observable<unknown> {
  const waitOut = (pid: Pid): Observable<unknown> => {
    servers.noteBreak(pid)
    return timer(BREAK_MS, scheduler).pipe(
      tap(() => servers.forget((known) => known.pid === pid)),
      takeUntil(node.links.pipe(filter((links) => links.get(pid)?.state === 'up'))),
      finalize(() => servers.endBreak(pid)),
    )
  }
  return node.links.pipe(
    pairwise(),
    mergeMap(([before, links]) => {
      const isOver = (pid: Pid): boolean =>
        isDown(before, pid) && isDown(links, pid) && !servers.isBroken(pid)
      servers.forget(({ pid }) => pid !== node.pid && (hasLeft(links, pid) || isOver(pid)))
      return [...links.keys()].filter(
        (pid) => isDown(links, pid) && !isDown(before, pid) && !hasLeft(links, pid),
      )
    }),
    mergeMap(waitOut),
  )
}

/** Returns whether a link is down. An unresponsive node is not, because it may still answer. */
function isDown(links: Links, pid: Pid): boolean {
  return links.get(pid)?.state === 'down'
}

function hasLeft(links: Links, pid: Pid): boolean {
  return !links.has(pid) || links.get(pid)?.goodbye === true
}
