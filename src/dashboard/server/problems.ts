/** The list of problems: what is wrong with the nodes, links, groups and calls of a cluster. */
import { BACKLOG_REPORTS, type NodeStatus, STATUS_MS } from '../protocol.ts'
import { FLOW_CHANNEL } from '../../common/model/channel.ts'
import type { Pid } from '../../common/model/pid.ts'
import { isSuperseded } from '../../common/model/superseded.ts'
import { callProblems } from './call-problems.ts'
import { groupProblems } from './group-problems.ts'
import type { NodeCalls } from './recent-calls.ts'
import { tallyProblems } from './tally-problems.ts'
import { duration, nodesText, plural, sum } from './format.ts'
import { groupBy, hasFailed } from './model.ts'
import type { NodeView, Problem } from './view.ts'

/** As long as the stalls that a node reports as `event-loop-lag`. */
const BLOCKED_MS = 500
/** Heartbeats expire while a peer is away. More than that is a loss. */
const EXPIRED_MIN = 50
const CERTIFICATE_MS = 14 * 86_400_000

/** What the problems are found in. */
export interface Evidence {
  readonly nodes: readonly NodeView[]
  /** The statuses of the last seconds, by node and oldest first. */
  readonly recent: ReadonlyMap<Pid, readonly NodeStatus[]>
  /** The endpoints of the processes that have lately claimed one pid. */
  readonly claims: ReadonlyMap<Pid, readonly string[]>
  /** The members of the groups that were seen before. */
  readonly groups?: ReadonlyMap<string, readonly Pid[]>
  readonly nowMs: number
}

/** Returns the gravest first. A group that takes no writes comes before what has caused that. */
export function allProblems(
  evidence: Evidence,
  calls: ReadonlyMap<string, readonly NodeCalls[]>,
): Problem[] {
  const rank = ({ type, tone }: Problem): number =>
    type === 'no-leader' ? 0 : tone === 'bad' ? 1 : 2
  return [...clusterProblems(evidence), ...callProblems(calls)].sort((a, b) => rank(a) - rank(b))
}

export function clusterProblems(evidence: Evidence): Problem[] {
  const { nodes, recent, nowMs } = evidence
  return [
    ...duplicatePids(evidence),
    ...nodes.flatMap((node) => absence(node, nodes)),
    ...failedLinks(nodes),
    ...groupProblems(nodes, evidence.groups),
    ...tallyProblems(
      nodes.map(({ pid, status }) => {
        const voters = new Map(status?.replicas.map((one) => [one.group, one.voters.length]))
        return { pid, tallies: status?.tallies ?? [], voters }
      }),
    ),
    ...slowConsumers(nodes),
    ...nodes.flatMap(({ pid, status }) =>
      status === undefined
        ? []
        : [
            ...recentProblems(pid, recent.get(pid) ?? []),
            ...certificateProblems(pid, status, nowMs),
          ],
    ),
  ]
}

function duplicatePids({ nodes, claims }: Evidence): Problem[] {
  const refused = nodes.filter(({ status }) => status?.links.some((link) => isSuperseded(link[4])))
  return [...new Set([...claims.keys(), ...refused.map(({ pid }) => pid)])].map((pid) => {
    const endpoints = claims.get(pid) ?? []
    const where = endpoints.length > 0 ? `, at ${endpoints.join(' and ')}` : ''
    const text = `Two processes have claimed to be node ${pid}${where}. The other nodes are refusing the older process.`
    const next = 'Stop one of them, or give it a different pid.'
    return { type: 'duplicate-pid', tone: 'bad', pids: [pid], mark: 'duplicate pid', text, next }
  })
}

function absence({ pid, state, problem, ageMs }: NodeView, nodes: readonly NodeView[]): Problem[] {
  const pids = [pid]
  const cause = problem === undefined ? '.' : `: ${problem}.`
  if (state === 'no data')
    return [
      { type: 'not-reporting', tone: 'warn', pids, text: `Node ${pid} is not reporting${cause}` },
    ]
  if (!hasFailed(state)) return []
  if (state === 'unresponsive') {
    const text =
      `Node ${pid} is connected but is not responding: its event loop is blocked, its process ` +
      'is frozen, or the network is dropping its traffic.'
    return [{ type: 'node-down', tone: 'bad', pids, text, ageMs }]
  }
  const witnesses = nodes.filter((node) => stateOfLink(node, pid) === 'up').map((node) => node.pid)
  if (witnesses.length === 0)
    return [{ type: 'node-down', tone: 'bad', pids, text: `Node ${pid} is down${cause}`, ageMs }]
  const text =
    `Node ${pid} is reachable from ${nodesText(witnesses)}, ` +
    `but the dashboard cannot reach it${cause}`
  return [{ type: 'not-reporting', tone: 'warn', pids, text }]
}

/** One sentence for each node that runs, and that others cannot reach. */
function failedLinks(nodes: readonly NodeView[]): Problem[] {
  const cuts = nodes.flatMap(({ pid: from, status }) =>
    (status?.links ?? [])
      .filter(([, state, , , reason]) => hasFailed(state) && !isSuperseded(reason))
      .map(([to, state, , , reason]) => ({ from, to, reason: reason ?? state })),
  )
  return [...groupBy(cuts, ({ to }) => to)].flatMap(([to, failed]): Problem[] => {
    const target = nodes.find(({ pid }) => pid === to)
    if (target === undefined || hasFailed(target.state)) return []
    const pids = failed.map(({ from }) => from)
    const isOneWay = pids.every((pid) => stateOfLink(target, pid) === 'up')
    const link = `The link from ${nodesText(pids)} to node ${to} is down`
    const text = `${link}: ${failed[0]?.reason}.${isOneWay ? ' The opposite direction works.' : ''}`
    const next = 'Check the address in the config, and the firewall.'
    return [{ type: 'link-down', about: `${to}`, tone: 'bad', pids, mark: 'link down', text, next }]
  })
}

function stateOfLink({ status }: NodeView, to: Pid): string | undefined {
  return status?.links.find(([pid]) => pid === to)?.[1]
}

/** Only the senders know, so their reports are turned around. */
function slowConsumers(nodes: readonly NodeView[]): Problem[] {
  const backlogs = nodes.flatMap(({ pid: from, status }) =>
    (status?.backlogs ?? []).map(([to, channel, count]) => ({ from, to, channel, count })),
  )
  return [...groupBy(backlogs, ({ to }) => to)].map(([to, all]) => {
    const places = new Set(all.map(({ channel }) => placeOf(channel)))
    const envelopes = plural(sum(all.map(({ count }) => count)), 'envelope')
    const waited = duration(BACKLOG_REPORTS * STATUS_MS)
    const senders = nodesText(all.map(({ from }) => from))
    const text =
      `Node ${to} is a slow consumer: the backlog for ${[...places].join(' and ')} is ` +
      `${envelopes} from ${senders}. The oldest has waited for over ${waited}.`
    return { type: 'backlog', tone: 'warn', pids: [to], mark: 'slow consumer', text }
  })
}

function placeOf(channel: string | null): string {
  if (channel === null) return 'its inbox'
  return channel === FLOW_CHANNEL ? 'its streams and topics' : `its channel “${channel}”`
}

function recentProblems(pid: Pid, statuses: readonly NodeStatus[]): Problem[] {
  const increase = (read: (status: NodeStatus) => number): number =>
    statuses.length < 2 ? 0 : read(statuses.at(-1) as NodeStatus) - read(statuses[0] as NodeStatus)
  // Only a node that a dashboard watches measures single delays.
  const delays = statuses.flatMap((one) => one.process?.delayMs ?? [])
  const delayMs = delays.length > 0 ? Math.max(...delays) : increase((one) => one.lagMs ?? 0)
  const expired = increase((one) => one.expired ?? 0)
  const missed = increase((one) => one.missed ?? 0)
  const lost = increase((one) => one.lost ?? 0)
  const found = (holds: boolean, mark: string, text: string): Problem[] =>
    holds ? [{ type: mark.replaceAll(' ', '-'), tone: 'warn', pids: [pid], mark, text }] : []
  return [
    ...found(
      delayMs >= BLOCKED_MS,
      'blocked',
      `The event loop of node ${pid} was blocked for ${duration(delayMs)}.`,
    ),
    ...found(
      missed > 0,
      'slow consumer',
      `Node ${pid} is a slow consumer: publishers recently dropped ` +
        `${plural(missed, 'message')} meant for it.`,
    ),
    ...found(
      lost > 0,
      'dead letters',
      `Node ${pid} recently gave up on ${plural(lost, 'envelope')}: see its dead letters.`,
    ),
    ...found(
      expired >= EXPIRED_MIN,
      'envelopes expire',
      `Node ${pid} recently could not send ${plural(expired, 'envelope')} before their ttlMs ran out.`,
    ),
  ]
}

function certificateProblems(pid: Pid, { certificate }: NodeStatus, nowMs: number): Problem[] {
  if (certificate === undefined) return []
  const { expiresAtMs, caExpiresAtMs, hasReloadFailed } = certificate
  const about = { type: 'certificate', pids: [pid], mark: 'certificate' }
  const leftMs = Math.min(expiresAtMs, caExpiresAtMs) - nowMs
  const which = `The ${caExpiresAtMs < expiresAtMs ? 'CA ' : ''}certificate of node ${pid}`
  const expiry: Problem = {
    ...about,
    tone: leftMs > 0 ? 'warn' : 'bad',
    text: `${which} ${leftMs > 0 ? `expires in ${duration(leftMs)}` : 'has expired'}.`,
    next: 'Replace the node’s TLS files; it reloads them automatically.',
  }
  const reload = `Node ${pid} cannot load its new TLS files, and is still using the old ones.`
  return [
    ...(leftMs < CERTIFICATE_MS ? [expiry] : []),
    ...(hasReloadFailed ? [{ ...about, tone: 'warn', text: reload } as const] : []),
  ]
}
