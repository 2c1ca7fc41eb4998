/** Surveys a Raft group by asking every node for its replica's report. */
import {
  NEVER,
  type Observable,
  catchError,
  defer,
  filter,
  lastValueFrom,
  map,
  merge,
  of,
  switchMap,
  take,
  tap,
  timer,
} from 'rxjs'
import { type Survey, type Surveyed, membershipOf } from '../../problems/rules/survey.ts'
import type { StoreReply } from '../../raft/store/client/shared/store-requests.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import type { Pid } from '../../common/model/pid.ts'
import { askReports } from '../../raft/replication/admin/admin-requests.ts'
import { regularPids } from '../../common/model/peer.ts'
import { askStatus } from './ask-status.ts'
import { setTimeout as sleep } from 'node:timers/promises'

export type { Survey, Surveyed }

/**
 * How long to wait for other nodes once a leader and all members have replied. Nodes without
 * replicas never reply.
 */
const GRACE_MS = 500
const ANSWER_MS_MAX = 5_000
const POLL_MS = 250

/** Surveys until `isDone` holds or the time is up, and returns the last survey. */
export async function surveyUntil(
  node: ClusterNode,
  { group, timeout }: { readonly group: string; readonly timeout: number },
  isDone: (survey: Survey) => boolean,
): Promise<Survey> {
  const deadline = AbortSignal.timeout(timeout)
  for (;;) {
    const survey = await lastValueFrom(surveyGroup(node, group, Math.min(timeout, ANSWER_MS_MAX)))
    if (isDone(survey) || deadline.aborted) return survey
    await sleep(POLL_MS)
  }
}

/** Emits one survey, after `timeoutMs` at the latest. */
export function surveyGroup(
  node: ClusterNode,
  group: string,
  timeoutMs: number,
): Observable<Survey> {
  return defer(() => {
    const pids = regularPids(node.peers.value)
    const answers = new Map<Pid, Surveyed>()
    const groups = new Set<string>()
    const summary = (): Survey => {
      const membership = membershipOf([...answers.values()])
      const all = new Set([...pids, ...membership.voters, ...membership.learners])
      const nodes = [...all]
        .sort((a, b) => a - b)
        .map((pid) => answers.get(pid) ?? silent(node, pid))
      return {
        group,
        ...membership,
        nodes,
        otherGroups: [...groups].filter((one) => one !== group),
      }
    }
    const rest = (): Observable<unknown> => {
      const missing = pids.filter((pid) => !answers.has(pid))
      if (missing.length === 0) return of(0)
      const { leader, voters, learners } = summary()
      const isAwaited = (pid: Pid): boolean => voters.includes(pid) || learners.includes(pid)
      return leader === undefined || missing.some(isAwaited) ? NEVER : timer(GRACE_MS)
    }
    const enough = merge(...pids.map((pid) => askNode(node, pid, group, timeoutMs, groups))).pipe(
      tap((answer) => answers.set(answer.pid, answer)),
      switchMap(rest),
    )
    return merge(enough, timer(timeoutMs)).pipe(take(1), map(summary))
  })
}

function askNode(
  node: ClusterNode,
  pid: Pid,
  group: string,
  timeoutMs: number,
  groups: Set<string>,
): Observable<Surveyed> {
  const report = askReports(node, pid, timeoutMs).pipe(
    map((reports): Surveyed => {
      for (const one of reports) groups.add(one.group)
      return { pid, state: 'no-replica', ...reports.find((one) => one.group === group) }
    }),
  )
  // A replica on a hand-made mailbox does not serve `askReports`. Replies keep their order, so this
  // request wins only there.
  const basic = askStatus(node, pid, group, timeoutMs).pipe(map(({ msg }) => fromStatus(pid, msg)))
  const down = node.links.pipe(
    filter((links) => links.get(pid)?.state === 'down'),
    map(() => silent(node, pid)),
  )
  // A node that gives no valid reply is reported as silent.
  const replies = [report, basic].map((one) => one.pipe(catchError(() => NEVER)))
  return merge(down, ...replies).pipe(take(1))
}

function fromStatus(pid: Pid, { leader, status }: StoreReply): Surveyed {
  if (status === undefined) return { pid, state: 'no-replica' }
  const { isExcluded, isRecovering, revision, bytes, ...rest } = status
  const running = leader === null ? 'cut-off' : 'current'
  const state = isExcluded ? 'excluded' : isRecovering ? 'recovering' : running
  return { pid, state, leader: leader ?? undefined, ...rest, store: { revision, bytes } }
}

function silent(node: ClusterNode, pid: Pid): Surveyed {
  const link = node.links.value.get(pid)
  let problem = link?.reason ?? 'no connection yet'
  if (link === undefined) problem = 'it is not in the config'
  else if (link.state === 'up') {
    problem = `no reply: the node has no replica, or cannot connect back to this client, pid ${node.pid}`
  }
  return { pid, state: 'unreachable', problem }
}
