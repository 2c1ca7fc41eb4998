/** Finds failed DNS lookups, and failed paths (the connections for topics and services). */
import type { Pid } from '../../common/model/pid.ts'
import type { LookUpFailure } from '../../common/ports/instance-view.ts'
import type { DeadPath } from '../../status/node-status.ts'
import { type NodeReport, groupBy } from '../evidence.ts'
import type { Diagnosis } from '../problem.ts'

export type PathDetail = Readonly<
  | { cause: 'path'; path: DeadPath }
  | { cause: 'look-up'; failure: LookUpFailure; isAlone: boolean }
  | { cause: 'release' }
>
type Found = Diagnosis<PathDetail>

export function diagnosePaths(nodes: readonly NodeReport[]): Found[] {
  return [...failedLookUps(nodes), ...deadPaths(nodes), ...olderPeers(nodes)]
}

/** Returns one problem per node of an older release, with which no services or topics work. */
function olderPeers(nodes: readonly NodeReport[]): Found[] {
  const pids = new Set(nodes.flatMap(({ status }) => status?.olderPeers ?? []))
  return [...pids].map((pid) => ({
    type: 'older-release',
    tone: 'bad',
    pids: [pid],
    detail: { cause: 'release' },
  }))
}

/**
 * Returns one problem per faulty node. Both ends report a failed connection, and one bad node
 * causes many, so each failure is attributed to the end that has more.
 */
function deadPaths(nodes: readonly NodeReport[]): Found[] {
  const all = nodes.flatMap(({ pid, status }) =>
    (status?.deadPaths ?? []).map((path) => ({ path, ends: [pid, path.pid] as const })),
  )
  const counts = groupBy(
    all.flatMap(({ ends }) => ends),
    (pid) => pid,
  )
  const worseOf = (a: Pid, b: Pid): Pid =>
    ((counts.get(a)?.length ?? 0) - (counts.get(b)?.length ?? 0) || b - a) > 0 ? a : b
  return [...groupBy(all, ({ ends }) => worseOf(...ends))].map(([pid, paths]) => {
    // Prefer the report of the end that cannot connect: it knows the reason, while the other sees
    // only silence.
    const { path } = paths.find((one) => !one.path.isStalled) ?? (paths[0] as (typeof all)[number])
    return {
      type: 'path-down',
      subject: `${pid}`,
      cause: path.isStalled ? 'stalled' : 'disconnected',
      tone: 'bad',
      pids: [...new Set([pid, ...paths.flatMap(({ ends }) => ends)])],
      ageMs: Math.max(...paths.map((one) => one.path.ageMs)),
      detail: { cause: 'path', path },
    }
  })
}

function failedLookUps(nodes: readonly NodeReport[]): Found[] {
  const all = nodes.flatMap(({ pid, status }) =>
    status?.lookUp ? { pid, failure: status.lookUp, isAlone: status.links.length === 0 } : [],
  )
  return [...groupBy(all, ({ failure }) => failure.name)].map(([name, failing]) => {
    const { failure } = failing[0] as (typeof all)[number]
    const isAlone = failing.some((one) => one.isAlone)
    return {
      type: 'look-up-failed',
      subject: name,
      cause: failure.isUnanswered ? 'no-answer' : 'not-found',
      tone: isAlone ? 'bad' : 'warn',
      pids: failing.map(({ pid }) => pid),
      ageMs: Math.max(...failing.map((one) => one.failure.ageMs)),
      detail: { cause: 'look-up', failure, isAlone },
    }
  })
}
