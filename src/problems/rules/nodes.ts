/** Finds what is wrong with single nodes and their links. */
import { nearExpiry } from '../../common/model/certificate-expiry.ts'
import type { Pid } from '../../common/model/pid.ts'
import { isSuperseded } from '../../common/model/superseded.ts'
import type { NodeStatus } from '../../status/node-status.ts'
import { type Evidence, type NodeReport, groupBy, hasFailed } from '../evidence.ts'
import { sum } from '../format.ts'
import type { Diagnosis } from '../problem.ts'

/**
 * The delay at which an event loop counts as blocked. Nodes emit `event-loop-lag` at the same
 * delay.
 */
const BLOCKED_MS = 500
/**
 * Minimum number of expired envelopes to report. A few heartbeats always expire while a peer is
 * away.
 */
const EXPIRED_MIN = 50

type Rise = 'blocked' | 'slow-consumer' | 'dead-letters' | 'envelopes-expire'

export type NodeDetail = Readonly<
  | { cause: 'duplicate-pid'; endpoints: readonly string[] }
  | { cause: 'no-data' | 'down'; reason: string | undefined }
  | { cause: 'unresponsive' | 'reload-failed' }
  | { cause: 'hidden'; reason: string | undefined; reporters: readonly Pid[] }
  | { cause: 'link-down'; to: Pid; reason: string | undefined; isOneWay: boolean }
  | { cause: 'backlog'; queues: readonly { from: Pid; channel: string | null; count: number }[] }
  | { cause: 'unusable'; reason: string; needsRestart: boolean; isFile?: boolean }
  | { cause: Rise; amount: number }
  | { cause: 'expiry'; isOfCa: boolean; leftMs: number }
>
type Found = Diagnosis<NodeDetail>

/** Finds unreachable nodes, failed links and duplicate pids. */
export function diagnoseLinks(evidence: Evidence): Found[] {
  const { nodes } = evidence
  const absent = nodes.flatMap((node) => absence(node, nodes) ?? [])
  return [...duplicatePids(evidence), ...absent, ...failedLinks(nodes)]
}

/** Finds the nodes that stall, fall behind, lose messages, or need a certificate or a restart. */
export function diagnoseProcesses({ nodes, recent, nowMs }: Evidence): Found[] {
  const own = nodes.flatMap(({ pid, status }) =>
    status ? [...rises(pid, recent.get(pid) ?? []), ...certificates(pid, status, nowMs)] : [],
  )
  return [
    ...slowConsumers(nodes),
    ...blockedLoops(nodes, recent),
    ...own,
    ...nodes.flatMap(unusablePeers),
  ]
}

function unusablePeers({ pid, status }: NodeReport): Found[] {
  if (!status?.unusable) return []
  const cause = status.unusable.needsRestart ? 'needs-restart' : 'invalid'
  const detail = { ...status.unusable, cause: 'unusable' } as const
  return [{ type: 'peers-unusable', cause, tone: 'warn', pids: [pid], detail }]
}

function duplicatePids({ nodes, claims }: Evidence): Found[] {
  const refused = nodes.filter(({ status }) => status?.links.some((link) => isSuperseded(link[4])))
  return [...new Set([...claims.keys(), ...refused.map(({ pid }) => pid)])].map((pid) => {
    const detail = { cause: 'duplicate-pid', endpoints: claims.get(pid) ?? [] } as const
    return { type: 'duplicate-pid', tone: 'bad', pids: [pid], detail }
  })
}

function absence(node: NodeReport, nodes: readonly NodeReport[]): Found | undefined {
  const { pid, state, problem: reason, ageMs } = node
  const silent = { type: 'not-reporting', tone: 'warn', pids: [pid] } as const
  const down = { type: 'node-down', tone: 'bad', pids: [pid], ageMs, cause: state } as const
  if (state === 'no data')
    return { ...silent, cause: 'no-data', detail: { cause: 'no-data', reason } }
  if (state === 'unresponsive') return { ...down, gravity: 0, detail: { cause: state } }
  if (state !== 'down') return undefined
  const reporters = nodes.filter((one) => stateOfLink(one, pid) === 'up').map((one) => one.pid)
  if (reporters.length === 0) return { ...down, gravity: 1, detail: { cause: state, reason } }
  return { ...silent, cause: 'hidden', detail: { cause: 'hidden', reason, reporters } }
}

/** Returns one problem per node that is not known to be down, but that some nodes cannot reach. */
function failedLinks(nodes: readonly NodeReport[]): Found[] {
  const cuts = nodes.flatMap(({ pid: from, status }) =>
    (status?.links ?? [])
      .filter(([, state, , , reason]) => hasFailed(state) && !isSuperseded(reason))
      .map(([to, state, , , reason]) => ({ from, to, reason: reason ?? state })),
  )
  return [...groupBy(cuts, ({ to }) => to)].flatMap(([to, failed]): Found[] => {
    const target = nodes.find(({ pid }) => pid === to)
    if (target === undefined || hasFailed(target.state)) return []
    const pids = failed.map(({ from }) => from)
    const isOneWay = pids.every((pid) => stateOfLink(target, pid) === 'up')
    const detail = { cause: 'link-down', to, reason: failed[0]?.reason, isOneWay } as const
    return [{ type: 'link-down', subject: `${to}`, tone: 'bad', pids, detail }]
  })
}

function stateOfLink({ status }: NodeReport, to: Pid): string | undefined {
  return status?.links.find(([pid]) => pid === to)?.[1]
}

/**
 * Finds slow receivers. Only senders report a backlog, so their reports are grouped by receiver.
 */
function slowConsumers(nodes: readonly NodeReport[]): Found[] {
  const backlogs = nodes.flatMap(({ pid: from, status }) =>
    (status?.backlogs ?? []).map(([to, channel, count]) => ({ from, to, channel, count })),
  )
  return [...groupBy(backlogs, ({ to }) => to)].map(([to, queues]) => {
    const gravity = sum(queues.map(({ count }) => count))
    const detail = { cause: 'backlog', queues } as const
    return { type: 'backlog', tone: 'warn', pids: [to], gravity, detail }
  })
}

/**
 * Returns one problem for all blocked event loops, since nodes usually run short of CPU together.
 */
function blockedLoops(nodes: readonly NodeReport[], recent: Evidence['recent']): Found[] {
  const blocked = nodes.flatMap(({ pid, status }) => {
    if (status === undefined) return []
    const statuses = recent.get(pid) ?? []
    // Fall back to the total lag, because only a status for a dashboard has single delays.
    const delays = statuses.flatMap((one) => one.process?.delayMs ?? [])
    const delayMs = delays.length > 0 ? Math.max(...delays) : riseOf(statuses, 'lagMs')
    const ofSyncs = status.replicas.map(({ blockedMs = 0 }) => blockedMs)
    const amount = Math.max(delayMs < BLOCKED_MS ? 0 : delayMs, ...ofSyncs)
    return amount > 0 ? [{ pid, amount }] : []
  })
  if (blocked.length === 0) return []
  const detail = {
    cause: 'blocked',
    amount: Math.max(...blocked.map((one) => one.amount)),
  } as const
  const pids = blocked.map(({ pid }) => pid)
  const about = { subject: 'event loops', name: '' }
  return [{ type: 'blocked', ...about, tone: 'warn', pids, gravity: detail.amount, detail }]
}

function riseOf(
  statuses: readonly NodeStatus[],
  key: 'lagMs' | 'missed' | 'lost' | 'expired',
): number {
  return (statuses.at(-1)?.[key] ?? 0) - (statuses[0]?.[key] ?? 0)
}

/** Finds the counters that have risen over the recent statuses of a node. */
function rises(pid: Pid, statuses: readonly NodeStatus[]): Found[] {
  const found = (cause: Rise, amount: number, least: number): Found[] =>
    amount < least
      ? []
      : [{ type: cause, tone: 'warn', pids: [pid], gravity: amount, detail: { cause, amount } }]
  return [
    ...found('slow-consumer', riseOf(statuses, 'missed'), 1),
    ...found('dead-letters', riseOf(statuses, 'lost'), 1),
    ...found('envelopes-expire', riseOf(statuses, 'expired'), EXPIRED_MIN),
  ]
}

function certificates(pid: Pid, { certificate }: NodeStatus, nowMs: number): Found[] {
  if (certificate === undefined) return []
  const near = nearExpiry(certificate, nowMs)
  const leftMs = (near?.atMs ?? Infinity) - nowMs
  const found = (holds: boolean, tone: Found['tone'], detail: NodeDetail): Found[] =>
    holds ? [{ type: 'certificate', cause: detail.cause, tone, pids: [pid], detail }] : []
  const expiry = { cause: 'expiry', isOfCa: near?.isOfCa === true, leftMs } as const
  return [
    ...found(near !== undefined, leftMs > 0 ? 'warn' : 'bad', expiry),
    ...found(certificate.hasReloadFailed, 'warn', { cause: 'reload-failed' }),
  ]
}
