/** Watches one node across restarts, and reports why if it cannot be watched. */
import {
  type Observable,
  catchError,
  delay,
  distinctUntilChanged,
  map,
  of,
  repeat,
  scan,
  startWith,
  switchMap,
} from 'rxjs'
import { messageOf, textProperty } from '../../common/base/thrown-text.ts'
import { STATUS } from '../protocol.ts'
import { type NodeStatus, STATUS_MS } from '../../status/node-status.ts'
import { observe } from '../../services/flow/observe.ts'
import { ClusterError, isClusterError } from '../../common/model/cluster-error.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import type { Measures, NodeView } from './view.ts'

const RETRY_MS = 3_000

/** Emits at each status and each change of the link. Never errors. */
export function watchNode(client: ClusterNode, pid: Pid): Observable<NodeView> {
  const connecting: NodeView = { pid, state: 'connecting' }
  const reports = observe(client, pid, STATUS, null).pipe(
    scan(({ status: before }: NodeView, status): NodeView => {
      return { pid, state: 'up', status, measures: before && measure(before, status) }
    }, connecting),
    catchError((error: unknown) => {
      const failed = of({ pid, ...explain(error) })
      // Delay the error: a closing node's link goes down next, and its state is more informative.
      return isClusterError(error, 'PEER_DOWN') ? failed.pipe(delay(STATUS_MS)) : failed
    }),
    repeat({ delay: RETRY_MS }),
    startWith(connecting),
  )
  return client.links.pipe(
    startWith(client.links.value),
    map((links) => links.get(pid)),
    distinctUntilChanged((a, b) => a?.state === b?.state && a?.reason === b?.reason),
    switchMap((link) => {
      if (link?.state === 'up' || link?.state === 'idle') return reports
      return of({ pid, state: link?.state ?? 'connecting', problem: link?.reason })
    }),
  )
}

/** Returns the median and the longest round trip of some nodes' links. */
export function roundTrips(
  statuses: readonly NodeStatus[],
): Pick<Measures, 'medianMs' | 'slowestMs'> {
  const times = statuses.flatMap(({ links }) => links.flatMap(([, , , ms]) => ms ?? []))
  times.sort((a, b) => a - b)
  return { medianMs: times[times.length >> 1] ?? null, slowestMs: times.at(-1) ?? null }
}

function measure(before: NodeStatus, now: NodeStatus): Measures {
  const seconds = Math.max(1, now.atMs - before.atMs) / 1_000
  const rate = (key: 'sent' | 'received'): number =>
    Math.max(0, Math.round((now[key] - before[key]) / seconds))
  const { inFlight } = now
  return { sent: rate('sent'), received: rate('received'), inFlight, ...roundTrips([now]) }
}

function explain(error: unknown): Pick<NodeView, 'state' | 'problem'> {
  const { code, cause } = error instanceof ClusterError ? error : ({} as Partial<ClusterError>)
  if (code === 'NOT_SERVED' || textProperty(cause, 'code') === 'NOT_SERVED') {
    const problem = 'call serveDashboard(node).subscribe(), or run "rx-cluster up" with --dashboard'
    return { state: 'not opted in', problem }
  }
  if (textProperty(cause, 'reason') === 'unsupported') {
    return {
      state: 'no streams',
      problem: 'it runs an implementation that does not support streams',
    }
  }
  return { state: 'no data', problem: messageOf(error) }
}
