/** Says what is wrong with the nodes, links and groups of a cluster. */
import { BACKLOG_REPORTS, type NodeStatus, STATUS_MS } from '../protocol.ts'
import { FLOW_CHANNEL } from '../../model/channel.ts'
import type { Pid } from '../../model/pid.ts'
import { isSuperseded } from '../../model/superseded.ts'
import { WARNING_ADVICE } from '../../replication/admin/advice.ts'
import { duration, nodesText, plural, sum } from './format.ts'
import { type Group, type Member, groupBy, groupsOf, hasFailed } from './model.ts'
import type { NodeView, Problem } from './view.ts'

/** As long as the stalls that a node reports as `event-loop-lag`. */
const BLOCKED_MS = 500
const LOCK_BLOCKED_MS = 8_000
const CERTIFICATE_MS = 14 * 86_400_000
const RUN_STATUS = 'Run "rx-cluster store status" for the next step.'
/** The states that pass by themselves. */
const PASSING = new Set<string>(['starting', 'joining', 'behind', 'recovering', 'removed'])
const REPLICA_TEXTS: Readonly<Record<string, string>> = {
  stalled: 'is not committing, although entries are waiting',
  diverged: 'has diverged: its state differs from the majority’s',
  'cut-off': 'is not hearing from a leader',
  'disk-full': 'cannot write, because it is out of disk space or file descriptors',
  excluded: 'has a folder that the group does not recognize',
  foreign: 'has a folder from a different group',
  failed: 'has stopped with an error',
  'snapshot-failed': 'cannot save a snapshot',
  'disk-nearly-full': 'has a nearly full disk',
  'disk-stalled': 'has a disk that is stuck on a write',
}

/** What the problems are found in. */
export interface Evidence {
  readonly nodes: readonly NodeView[]
  /** The statuses of the last seconds, by node and oldest first. */
  readonly recent: ReadonlyMap<Pid, readonly NodeStatus[]>
  /** The endpoints of the processes that have lately claimed one pid. */
  readonly claims: ReadonlyMap<Pid, readonly string[]>
  readonly nowMs: number
}

export function clusterProblems(evidence: Evidence): Problem[] {
  const { nodes, recent, nowMs } = evidence
  return [
    ...duplicatePids(evidence),
    ...nodes.flatMap((node) => absence(node, nodes)),
    ...failedLinks(nodes),
    ...groupsOf(nodes).flatMap(groupProblems),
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
    return { tone: 'bad', pids: [pid], mark: 'duplicate pid', text, next }
  })
}

function absence({ pid, state, problem }: NodeView, nodes: readonly NodeView[]): Problem[] {
  const pids = [pid]
  const cause = problem === undefined ? '.' : `: ${problem}.`
  if (state === 'no data')
    return [{ tone: 'warn', pids, text: `Node ${pid} is not reporting${cause}` }]
  if (!hasFailed(state)) return []
  if (state === 'unresponsive') {
    const text =
      `Node ${pid} is connected but is not responding: its event loop is blocked, its process ` +
      'is frozen, or the network is dropping its traffic.'
    return [{ tone: 'bad', pids, text }]
  }
  const witnesses = nodes.filter((node) => stateOfLink(node, pid) === 'up').map((node) => node.pid)
  if (witnesses.length === 0) return [{ tone: 'bad', pids, text: `Node ${pid} is down${cause}` }]
  const text =
    `Node ${pid} is reachable from ${nodesText(witnesses)}, ` +
    `but the dashboard cannot reach it${cause}`
  return [{ tone: 'warn', pids, text }]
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
    return [{ tone: 'bad', pids, mark: 'link down', text, next }]
  })
}

function stateOfLink({ status }: NodeView, to: Pid): string | undefined {
  return status?.links.find(([pid]) => pid === to)?.[1]
}

function groupProblems({ name, leader, members }: Group): Problem[] {
  const locks = (leader?.locks?.blocking ?? []).filter(
    ({ blockedMs = 0 }) => blockedMs >= LOCK_BLOCKED_MS,
  )
  const isLed = leader !== undefined || members.some(({ state }) => state === 'current')
  const leaderless: Problem = {
    tone: 'bad',
    pids: members.map(({ pid }) => pid),
    text: `The group “${name}” has no leader, so it cannot accept writes.`,
    next: RUN_STATUS,
  }
  return [
    ...(isLed ? [] : [leaderless]),
    ...members.flatMap((member) => replicaProblems(member, members, isLed)),
    ...locks.map(({ name: lock, holder, heldMs, waiting }): Problem => {
      const who = holder === null ? 'A node' : `Node ${holder}`
      const text =
        `${who} has held the lock “${lock}” in the store “${name}” for ${duration(heldMs)}. ` +
        `The lock has ${plural(waiting, 'waiter')}.`
      return { tone: 'warn', pids: holder === null ? [] : [holder], mark: 'holds a lock', text }
    }),
  ]
}

function replicaProblems(member: Member, members: readonly Member[], isLed: boolean): Problem[] {
  const { pid, group, state, problem, warnings = [], differsFrom = [] } = member
  const replica = `The replica of “${group}” on node ${pid}`
  const pids = [pid]
  const problems = warnings.flatMap(({ type, problem: detail }): Problem[] => {
    if (type === 'state-mismatch') {
      const undecided = differsFrom.filter(
        (other) => members.find((one) => one.pid === other)?.state !== 'diverged',
      )
      const others = undecided.length > 1 ? 'the replicas' : 'the replica'
      const text = `${replica} has a different state than ${others} on ${nodesText(undecided)}.`
      return undecided.length === 0 ? [] : [{ tone: 'bad', pids, text, next: RUN_STATUS }]
    }
    const text = `${replica} ${detail ?? REPLICA_TEXTS[type] ?? type}.`
    const advice = WARNING_ADVICE[type]
    const next = advice && `${advice.charAt(0).toUpperCase()}${advice.slice(1)}.`
    return [{ tone: 'warn', pids, mark: type.replaceAll('-', ' '), text, next }]
  })
  if (state === 'current' || (state === 'cut-off' && !isLed)) return problems
  const known = REPLICA_TEXTS[state] ?? `is ${state}`
  const text = `${replica} ${state === 'failed' ? (problem ?? known) : known}.`
  const tone = PASSING.has(state) ? 'warn' : 'bad'
  return [{ tone, pids, mark: `replica ${state}`, text, next: RUN_STATUS }, ...problems]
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
    return { tone: 'warn', pids: [to], mark: 'slow consumer', text }
  })
}

function placeOf(channel: string | null): string {
  if (channel === null) return 'its inbox'
  return channel === FLOW_CHANNEL ? 'its streams and topics' : `its channel “${channel}”`
}

function recentProblems(pid: Pid, statuses: readonly NodeStatus[]): Problem[] {
  const delayMs = Math.max(0, ...statuses.map((one) => one.process?.delayMs ?? 0))
  const increase = (read: (status: NodeStatus) => number): number =>
    statuses.length < 2 ? 0 : read(statuses.at(-1) as NodeStatus) - read(statuses[0] as NodeStatus)
  const missed = increase((one) => one.missed ?? 0)
  const lost = increase((one) => one.lost ?? 0)
  const found = (holds: boolean, mark: string, text: string): Problem[] =>
    holds ? [{ tone: 'warn', pids: [pid], mark, text }] : []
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
      `Node ${pid} recently gave up on ${plural(lost, 'envelope')}: see the dead letters below.`,
    ),
  ]
}

function certificateProblems(pid: Pid, { certificate }: NodeStatus, nowMs: number): Problem[] {
  if (certificate === undefined) return []
  const { expiresAtMs, caExpiresAtMs, hasReloadFailed } = certificate
  const about = { pids: [pid], mark: 'certificate' }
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
