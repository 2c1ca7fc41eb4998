/** Finds the problems that one node can see, with the same rules as the dashboard. */
import { type NodeStatus, STATUS_MS } from '../status/node-status.ts'
import { type NodeReport, groupBy } from '../problems/evidence.ts'
import { ProblemLog } from '../problems/problem-log.ts'
import { allProblems } from '../problems/find-problems.ts'
import { callsOf, keyOf } from '../problems/recent-calls.ts'
import { StatusReader, presentOf } from '../status/status-reader.ts'
import type { Link } from '../common/model/peer.ts'
import type { Pid } from '../common/model/pid.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { nodePart, servicesOf } from '../common/ports/node-services.ts'
import { systemDate } from '../common/runtime/system.ts'

/** Limits on the status samples kept for computing rates. Samples are taken only on demand. */
const SAMPLES = { max: 10, ageMsMax: 60_000 } as const

/** Something that is wrong now. */
export interface HealthProblem {
  /** The kind of problem, such as `no-leader` or `peer-restarted`. Later releases may add more. */
  readonly type: string
  readonly severity: 'error' | 'warning'
  /** The nodes that have the problem. Absent if it concerns none in particular. */
  readonly pids?: readonly Pid[] | undefined
  /** What the problem is about, such as the name of a service, a job or a group. */
  readonly subject?: string | undefined
  /** Tells the cases of one type apart, such as `slow` and `stuck`. Later releases may add more. */
  readonly cause?: string | undefined
  /** One or two sentences for a person. */
  readonly text: string
  /** What to do about it, if that is known. */
  readonly next?: string | undefined
  /** How long ago the problem began or was first seen, in milliseconds. */
  readonly ageMs: number
}

const observerOf = nodePart((node: ClusterNode) => ({
  reader: new StatusReader(node, false),
  log: new ProblemLog(),
  samples: [] as NodeStatus[],
}))

/**
 * Returns a node's problems, most severe first. A mock node has none.
 *
 * @param links the links that count towards readiness
 */
export function problemsOf(given: object, links: ReadonlyMap<Pid, Link>): HealthProblem[] {
  const { tallies, instance, busRoster } = servicesOf(given) ?? {}
  if (tallies === undefined || !('stats' in given)) return []
  const node = given as ClusterNode
  const observer = observerOf(node)
  const nowMs = tallies.nowMs()
  const last = observer.samples.at(-1)
  const isDue = last === undefined || nowMs >= last.atMs + STATUS_MS
  const status = isDue ? observer.reader.next() : { ...last, ...presentOf(node, false) }
  const earlier = observer.samples.filter(({ atMs }) => nowMs < atMs + SAMPLES.ageMsMax)
  const samples = [...(isDue ? earlier : earlier.slice(0, -1)), status].slice(-SAMPLES.max)
  observer.samples = samples
  const peers = [...links].map(([pid, { state, reason, sinceMs }]): NodeReport => {
    if (state !== 'down' && state !== 'unresponsive') return { pid, state: 'not opted in' }
    return { pid, state, problem: reason, ageMs: nowMs - sinceMs }
  })
  const evidence = {
    nodes: [{ pid: node.pid, state: 'up', status } as const, ...peers],
    recent: new Map([[node.pid, samples]]),
    claims: new Map(),
    // Use wall-clock time, for certificate expiry.
    nowMs: systemDate().getTime(),
  }
  const calls = groupBy(callsOf(node.pid, samples), keyOf)
  observer.log.update(allProblems(evidence, calls, { hosts: instance?.hosts.names() }), nowMs)
  const outage = busRoster?.reception.outage
  return observer.log.present.map((problem) => {
    const { type, tone, pids, about, name: subject = about, cause, text, next, sinceMs } = problem
    return {
      type,
      severity: tone === 'bad' ? 'error' : 'warning',
      ...(pids.length > 0 && { pids }),
      ...(subject && { subject }),
      ...(cause && { cause }),
      text,
      ...(next && { next }),
      // During a NATS outage, do not advise a recovery: the other voters may be running, so it
      // would split the group.
      ...(outage && type === 'no-leader' && { next: `Restore the connection to NATS: ${outage}.` }),
      ageMs: Math.round(nowMs - sinceMs),
    }
  })
}
