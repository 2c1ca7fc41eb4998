/** Finds the nodes that have a replica of a store, which a config does not record. */
import { CommandError } from '../errors.ts'
import { askReports } from '../../raft/replication/admin/admin-requests.ts'
import { ANSWER_MS } from '../../raft/store/client/shared/store-requests.ts'
import { EMPTY, catchError, lastValueFrom, merge, takeWhile, toArray } from 'rxjs'
import type { ClusterNode } from '../../node/cluster-node.ts'
import type { Pid } from '../../common/model/pid.ts'
import { regularPids } from '../../common/model/peer.ts'
import { askStatus } from './ask-status.ts'

/**
 * Asks all nodes in parallel, since each one without a replica costs a timeout. If none answers, it
 * returns them all, since their replicas may still be starting.
 * @param isLocal if true and there is no leader, only the members with the newest state are
 *   returned
 */
export async function findMembers(
  node: ClusterNode,
  group: string,
  timeoutMs: number,
  isLocal = false,
): Promise<readonly Pid[]> {
  const peers = regularPids(node.peers.value)
  const answerMs = Math.min(timeoutMs, ANSWER_MS)
  const asked = peers.map((pid) =>
    askStatus(node, pid, group, answerMs).pipe(catchError(() => EMPTY)),
  )
  const replies = await lastValueFrom(
    merge(...asked).pipe(
      takeWhile(({ msg }) => msg.leader === null, true),
      toArray(),
    ),
  )
  if (isLocal && replies.at(-1)?.msg.leader === null) {
    const revision = Math.max(...replies.map(({ msg }) => msg.status?.revision ?? 0))
    const newest = replies.filter(({ msg }) => msg.status?.revision === revision)
    if (newest.length > 0) return newest.map(({ pid }) => pid)
  }
  const found = new Set(replies.flatMap(({ pid, msg }) => [pid, ...(msg.status?.voters ?? [])]))
  if (found.size === 0) await refuseOtherMachine(node, peers, group, answerMs)
  return found.size === 0 ? peers : peers.filter((pid) => found.has(pid))
}

/**
 * Throws if the group runs a custom state machine (`openReplica`), which never answers store
 * requests.
 */
async function refuseOtherMachine(
  node: ClusterNode,
  peers: readonly Pid[],
  group: string,
  timeoutMs: number,
): Promise<void> {
  const asked = peers.map((pid) =>
    askReports(node, pid, timeoutMs / 4).pipe(catchError(() => EMPTY)),
  )
  const reports = (await lastValueFrom(merge(...asked).pipe(toArray()))).flat()
  if (!reports.some((one) => one.group === group && !one.store)) return
  const advice =
    'to back it up, call backupReplica(), or stop a replica and run ' +
    '"store recover FOLDER --backup FILE"'
  throw new CommandError(`the group "${group}" runs a custom state machine, not a store: ${advice}`)
}
