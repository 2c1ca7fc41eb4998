/** The requests with which the CLI inspects and changes the Raft groups of another node. */
import { EMPTY, type Observable, expand, map, of, reduce, takeUntil, toArray } from 'rxjs'
import type { GroupMailbox, MemberChange } from '../replica.ts'
import type { CompactionReport, LockReport, ReplicaReport } from './report.ts'
import { type Pid, isPid } from '../../../common/model/pid.ts'
import { groupChannel, nodePart, servicesOf } from '../../../common/ports/node-services.ts'
import { replicaReports, replicasOfNode } from './node-replicas.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Mailbox } from '../../../common/ports/mailbox.ts'
import type { RequestDefinition } from '../../../services/requests/request-definition.ts'
import type { TypeGuard } from '../../../common/ports/schema.ts'
import type { TallyReport } from '../../../common/ports/facilities/tallies.ts'
import { handle } from '../../../services/requests/handle.ts'
import { isObject } from '../../../common/base/fields.ts'
import { request } from '../../../services/requests/request.ts'

/** A reserved group name. Admin requests use the channel of a store with this name. */
const ADMIN_GROUP = '\0admin'

type AdminRequest =
  | { readonly type: 'reports' }
  | { readonly type: 'locks'; readonly group: string; readonly after: string | undefined }
  | { readonly type: 'change'; readonly group: string; readonly change: MemberChange }
  | { readonly type: 'compact'; readonly group: string }

const ADMIN: RequestDefinition<TypeGuard<AdminRequest>, TypeGuard<readonly unknown[]>> = {
  name: `rx-cluster/store ${ADMIN_GROUP}`,
  request: isRequest,
  reply: Array.isArray,
  decodeRequest: (value) => (isRequest(value) ? { value } : { issues: ['msg: unknown request'] }),
  decodeReply: (value) => (Array.isArray(value) ? { value } : { issues: ['msg: not a list'] }),
}

/**
 * Serves admin requests for all replicas of a node until it closes. It runs once per node, and does
 * nothing for a user-made mailbox without `NodeServices`.
 */
export const serveAdmin = nodePart((mailbox: GroupMailbox): void => {
  const channel = servicesOf(mailbox)?.groupChannel('store', ADMIN_GROUP)
  if (channel === undefined) return
  handle(channel, ADMIN, ({ msg }) => answer(channel, msg))
    .pipe(takeUntil(channel.closed))
    .subscribe()
})

/**
 * Emits the reports of a peer's replicas. A peer that has never opened a replica does not reply.
 */
export function askReports(
  node: Mailbox,
  pid: Pid,
  timeoutMs: number,
): Observable<readonly (ReplicaReport & { readonly tallies?: readonly TallyReport[] })[]> {
  return ask(node, pid, { type: 'reports' }, timeoutMs)
}

/** Emits all locks of a store, as one of its members reads them. */
export function askLocks(
  node: Mailbox,
  pid: Pid,
  group: string,
  timeoutMs: number,
): Observable<readonly LockReport[]> {
  const pageAfter = (after?: string): Observable<readonly LockReport[]> =>
    ask(node, pid, { type: 'locks', group, after }, timeoutMs)
  return pageAfter().pipe(
    expand((page) => (page.length === 0 ? EMPTY : pageAfter(page.at(-1)?.name))),
    reduce((all, page) => all.concat(page)),
  )
}

/** Emits the voters once a member has carried out the change, however long that takes. */
export function askChange(
  node: Mailbox,
  pid: Pid,
  group: string,
  change: MemberChange,
): Observable<readonly Pid[]> {
  return ask(node, pid, { type: 'change', group, change }, Infinity)
}

/** Emits once a member has compacted its log, however long that takes. */
export function askCompaction(
  node: Mailbox,
  pid: Pid,
  group: string,
): Observable<CompactionReport> {
  return askOne(node, pid, { type: 'compact', group }, Infinity)
}

function askOne<T>(
  node: Mailbox,
  pid: Pid,
  message: AdminRequest,
  timeoutMs: number,
): Observable<T> {
  return ask<T>(node, pid, message, timeoutMs).pipe(map(([reply]) => reply as T))
}

function ask<T>(
  node: Mailbox,
  pid: Pid,
  message: AdminRequest,
  timeoutMs: number,
): Observable<readonly T[]> {
  const channel = groupChannel(node, 'store', ADMIN_GROUP)
  return request(channel, pid, ADMIN, message, { timeoutMs }).pipe(map(({ msg }) => msg as T[]))
}

function answer(node: Mailbox, message: AdminRequest): Observable<readonly unknown[]> {
  if (message.type === 'reports') {
    const tallies = servicesOf(node)
      ?.tallies?.report()
      .filter(({ episode }) => episode)
    return of(replicaReports(node).map((report) => ({ ...report, tallies })))
  }
  const { group } = message
  const replica = replicasOfNode(node).byGroup.get(group)
  if (replica === undefined) {
    throw new ClusterError('CLOSED', `node ${node.pid} has no replica of "${group}"`)
  }
  if (message.type === 'change') {
    return replica.change(message.change).pipe(map(({ voters }) => voters))
  }
  if (message.type === 'compact') return replica.disk.compact().pipe(toArray())
  if (replica.store !== undefined) return replica.store.locks(message.after)
  throw new ClusterError('INVALID_ARGUMENT', `"${group}" is not a store, so it has no locks`)
}

function isRequest(value: unknown): value is AdminRequest {
  if (!isObject(value)) return false
  const { type, group, after = '', change } = value
  if (type === 'reports') return true
  if (typeof group !== 'string') return false
  if (type === 'compact') return true
  if (type === 'locks') return typeof after === 'string'
  if (type !== 'change' || !isObject(change)) return false
  // Check only the pids in `add` here. `Replica.change` validates the rest.
  const { add = [] } = change
  return Array.isArray(add) && add.every((peer) => isObject(peer) && isPid(peer['pid']))
}
