/**
 * Decides how far a node has come in joining.
 *
 *     searching ── a member answers ──► connecting ── links are up ──► joined
 *         ├─────────────── nobody is there ────────────────────────────►
 *         └── turned away, or too late, also while connecting ──► refused
 */
import { ClusterError } from '../../common/model/cluster-error.ts'
import { type HostEndpoint, formatEndpoint } from '../../common/model/endpoint.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { Failure } from './introductions.ts'
import type { JoinSettings } from './join-options.ts'
import { isClient } from './pids.ts'
import type { Round } from './search.ts'

/** The times at which a phase may change by itself, counted from the start. */
export const SINCE_START_MS = {
  warning: 3_000,
  clientTimeout: 8_000,
  /** CoreDNS caches for 30 s, and the next look-up comes within 5 s. */
  patience: 35_000,
  timeout: 60_000,
}
/** The times at which a phase may change, counted from the first member. */
export const SINCE_MEMBER_MS = {
  /** A stale address in DNS may never answer. */
  stragglers: 500,
  /** How long the node waits for the links to all members. */
  links: 5_000,
  /** Handshakes take seconds on a machine that starts many processes at once. */
  warning: 10_000,
}
const FAILURES_NAMED_MAX = 3

/** `obstacle` is present once the wait deserves a warning. */
export type Phase =
  | { readonly type: 'searching' | 'connecting'; readonly obstacle?: string }
  | { readonly type: 'joined' }
  | { readonly type: 'refused'; readonly error: ClusterError }

/** What a joining node knows. */
export interface Progress {
  readonly pid: Pid
  readonly own: HostEndpoint
  readonly settings: JoinSettings
  readonly round: Round | undefined
  readonly members: number
  /** The members that have links in both directions. */
  readonly connected: number
  /** Whether every member that an answer has named has been asked. */
  readonly isIdle: boolean
  /** Whether the node is still looking for the cluster among many closed ports. */
  readonly isSifting: boolean
  /** Whether the look-up has not been answered yet, or has failed without saying anything. */
  readonly isDnsUnanswered: boolean
  /** Whether one of the members had joined before. */
  readonly hasMetCluster: boolean
  /** Whether the node is in a rotation, and so can reach members that cannot reach it. */
  readonly hasTwoSecrets: boolean
  readonly sinceStartMs: number
  readonly sinceMemberMs: number
}

/** Returns the phase of a node that `joinCluster` has not returned yet. */
export function phaseOf(progress: Progress): Phase {
  const { pid, settings, round, members, connected, sinceStartMs, sinceMemberMs } = progress
  const error = refusalOf(progress)
  if (error !== undefined) return doubtfulRefusal(progress) ?? { type: 'refused', error }
  const type = members > connected ? 'connecting' : 'searching'
  const hasWaited =
    (sinceMemberMs >= SINCE_MEMBER_MS.stragglers && !progress.isSifting) ||
    sinceStartMs >= SINCE_START_MS.patience
  if (round === undefined && !hasWaited) return { type }
  const obstacle = obstacleOf(progress)
  if (obstacle === undefined) {
    const isComplete = progress.isIdle && connected === members
    return { type: isComplete || sinceMemberMs >= SINCE_MEMBER_MS.links ? 'joined' : type }
  }
  if (sinceStartMs >= SINCE_START_MS[isClient(pid) ? 'clientTimeout' : 'timeout']) {
    const message = `node ${pid} could not join "${settings.cluster}": ${obstacle}`
    return { type: 'refused', error: new ClusterError('NOT_READY', message) }
  }
  const isLate =
    type === 'connecting'
      ? sinceMemberMs >= SINCE_MEMBER_MS.warning
      : sinceStartMs >= SINCE_START_MS.warning
  return isLate ? { type, obstacle } : { type }
}

/** A wrong secret causes a TLS alert, so a member outwaits listeners that only hang up. */
function doubtfulRefusal({ pid, round, sinceStartMs }: Progress): Phase | undefined {
  const refused = refusalsAmong(round?.listed ?? [])
  const { warning, patience } = SINCE_START_MS
  if (isClient(pid) || sinceStartMs >= patience || !refused.every(({ isHangUp }) => isHangUp))
    return undefined
  const obstacle = `${describeFailures(refused)}. It keeps trying for ${patience / 1_000} s before it fails`
  return sinceStartMs >= warning ? { type: 'searching', obstacle } : { type: 'searching' }
}

/** Returns what keeps the node from starting, if anything. */
function obstacleOf(progress: Progress): string | undefined {
  const { own, settings, members, connected } = progress
  const { listed = [], neighbours = [] } = progress.round ?? {}
  const contested = [...listed, ...neighbours].filter(({ type }) => type === 'contested')
  const { minPeers } = settings
  if (members === 0 && contested.length > 0) return describeFailures(contested)
  if (members > 0 && connected === 0) {
    const problem = `no member has connected to this node at ${formatEndpoint(own)}`
    const open = progress.hasTwoSecrets
      ? 'The members may not accept its first cluster secret yet: add that as the second secret of all members before any node uses it. Otherwise open'
      : 'Open'
    return `${problem}. ${open} that port, or correct the host or endpoint option, unless the machines are overloaded`
  }
  if (minPeers === undefined && progress.sinceStartMs < SINCE_START_MS.patience) {
    const doubt = doubtOf(progress)
    return (
      doubt &&
      `${doubt}. It keeps trying for ${SINCE_START_MS.patience / 1_000} s before it starts alone`
    )
  }
  if (connected >= (minPeers ?? 0)) return undefined
  const failures = listed.length === 0 ? '' : `; ${describeFailures(listed)}`
  return `too few peers are connected (${connected}, but minPeers is ${minPeers})${failures}`
}

/** Returns why a cluster may be running although the node has not found it. */
function doubtOf(progress: Progress): string | undefined {
  const { own, settings, round, isDnsUnanswered, members, hasMetCluster } = progress
  const { dns } = settings
  // Processes that start together on one host find each other without a name server.
  if (isDnsUnanswered && !hasMetCluster) return `no name server has answered for "${dns}"`
  const { listed = [], isDnsStale = false } = round ?? {}
  if (members > 0 || listed.length === 0) return undefined
  if (isDnsStale) {
    return `the DNS name "${dns}" does not list ${own.host} yet, and none of the listed addresses responds`
  }
  const silent = listed.filter(({ type }) => type === 'silent')
  return silent.length === 0
    ? undefined
    : `listed addresses are silent: ${describeFailures(silent)}`
}

/** Returns the error of a node that only meets refusals, or of a command that meets nobody. */
export function refusalOf(
  progress: Pick<Progress, 'pid' | 'settings' | 'round' | 'members' | 'isIdle'>,
): ClusterError | undefined {
  const { pid, settings, round, members, isIdle } = progress
  const { cluster, minPeers, port, portCount } = settings
  if (round === undefined || members > 0 || minPeers !== undefined) return undefined
  const { listed, neighbours } = round
  const refused = refusalsAmong(isClient(pid) ? [...listed, ...neighbours] : listed)
  if (refused.length > 0) return turnedAway(pid, cluster, refused)
  if (!isClient(pid) || !isIdle) return undefined
  const ports = `no member is listening on ports ${port} to ${port + portCount - 1} of this host`
  const failures = [...listed, ...neighbours.filter(({ type }) => type === 'apart')]
  const reason =
    failures.length > 0 ? describeFailures(failures) : (round.lookUpError?.message ?? ports)
  return new ClusterError('NO_ANSWER', `cannot reach the cluster "${cluster}": ${reason}`)
}

export function turnedAway(pid: Pid, cluster: string, refused: readonly Failure[]): ClusterError {
  const advice =
    'Give all members the same cluster name, secret and scheme, and give other clusters a different port'
  const message = `node ${pid} of "${cluster}" was turned away: ${describeFailures(refused)}`
  return new ClusterError('NOT_ADMITTED', `${message}. ${advice}`)
}

export function refusalsAmong(failures: readonly Failure[]): readonly Failure[] {
  return failures.filter(({ type }) => type === 'refused')
}

export function describeFailures(failures: readonly Omit<Failure, 'type'>[]): string {
  const named = failures
    .slice(0, FAILURES_NAMED_MAX)
    .map(({ endpoint, reason }) => (reason.includes(endpoint) ? reason : `${endpoint} (${reason})`))
  const others = failures.length - named.length
  return `${named.join(', ')}${others > 0 ? ` and ${others} more` : ''}`
}
