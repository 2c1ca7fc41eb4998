/**
 * Measures how slow the links and disks of a group are, and extends its timeouts accordingly.
 *
 * The measurements only add to the configured timeout, and lease reads do not use them. So a wrong
 * measurement can delay an election, but cannot break safety. With fast links and disks, nothing is
 * added.
 */
import type { Pid } from '../../../common/model/pid.ts'
import { quorumValue } from './quorum.ts'
import type { PeerPace, Raft } from './raft-state.ts'

/** Times below this fraction of the election timeout are treated as 0. */
const NEGLIGIBLE = { roundTrip: 1 / 50, sync: 1 / 20 } as const
/**
 * The cap on a measured time, and how long a measurement stays valid, both in election timeouts.
 */
const TIMEOUTS_MAX = 10
const MEMORY_TIMEOUTS = 30
const SLOW_SYNC_MS = 250
/** The number of consecutive slow syncs that indicates a lasting problem. */
export const SLOW_SYNCS = 3
/**
 * `noteSync` treats a write as a stall only if it takes more than this many times as long as the
 * previous one. On a steady disk, even a write that waits for an earlier sync and starts a new file
 * needs fewer syncs.
 */
const STALL_FACTOR = 8

/**
 * Records the duration of a completed sync. One fast sync only halves the estimate, so it does not
 * end a slow period.
 * @param blockedMs the part of `tookMs` that was spent waiting for the event loop, which delays an
 *   election too
 * @returns false if the disk has stalled. Only another sync can show whether the stall is over.
 */
export function noteSync(raft: Raft, tookMs: number, nowMs: number, blockedMs = 0): boolean {
  const { pace, tuning } = raft
  const isKnown = tookMs <= Math.max(tuning.diskStallMs, STALL_FACTOR * pace.latestMs)
  const wasAwaited = isOwnDiskAwaited(raft, nowMs)
  pace.latestMs = tookMs
  pace.syncMs = Math.max(isKnown ? tookMs : 0, ownSyncMs(raft, nowMs) / 2)
  pace.syncedMs = nowMs
  pace.blockedMs = blockedMs
  pace.slowSyncs = tookMs - blockedMs > SLOW_SYNC_MS ? pace.slowSyncs + 1 : 0
  pace.blockedSyncs = blockedMs > SLOW_SYNC_MS ? pace.blockedSyncs + 1 : 0
  if (pace.blockedSyncs >= SLOW_SYNCS) pace.lastBlocked = { ms: blockedMs, atMs: nowMs }
  if (wasAwaited && isKnown && !isOwnDiskAwaited(raft, nowMs)) {
    // This disk has recovered, so reset the estimates for the peers, since disks often recover
    // together. Peers that are still slow report that in the next pre-vote.
    for (const [pid, peer] of pace.peers) pace.peers.set(pid, { ...peer, syncMs: 0 })
  }
  return isKnown
}

/**
 * Records a peer's measurements when its packet arrives: the round-trip time of the link, and the
 * sync time and any problem that the packet reports.
 */
export function notePeer(raft: Raft, pid: Pid, said: PeerPace | undefined, nowMs: number): void {
  const roundTripMs = counted(raft, said?.roundTripMs ?? 0, NEGLIGIBLE.roundTrip)
  const syncMs = counted(raft, said?.syncMs ?? 0, NEGLIGIBLE.sync)
  const hindrance = said?.hindrance
  raft.pace.heardMs.set(pid, nowMs)
  if (roundTripMs + syncMs === 0 && hindrance === undefined) raft.pace.peers.delete(pid)
  else raft.pace.peers.set(pid, { roundTripMs, syncMs, hindrance, atMs: nowMs })
}

/** Returns how long a sync of this replica takes. */
export function ownSyncMs(raft: Raft, nowMs: number): number {
  const { syncMs, syncedMs } = raft.pace
  return isRecent(raft, syncedMs, nowMs) ? counted(raft, syncMs, NEGLIGIBLE.sync) : 0
}

/** Returns the longest round trip or sync of the other replicas. */
export function peersMs(raft: Raft, key: 'roundTripMs' | 'syncMs', nowMs: number): number {
  if (raft.pace.peers.size === 0) return 0
  let longestMs = 0
  for (const peer of raft.pace.peers.values()) {
    if (isRecent(raft, peer.atMs, nowMs)) longestMs = Math.max(longestMs, peer[key])
  }
  return longestMs
}

/**
 * Returns the extra time to allow for an exchange that waits for two disks in a row, such as a
 * vote. That makes four syncs, because each write may have to wait for the previous sync.
 */
export function slackMs(
  raft: Raft,
  nowMs: number,
  syncMs: number = Math.max(ownSyncMs(raft, nowMs), peersMs(raft, 'syncMs', nowMs)),
): number {
  return 2 * peersMs(raft, 'roundTripMs', nowMs) + 4 * syncMs
}

/**
 * Returns the extra time to allow for an election. Unlike `slackMs`, it ignores slow disks that the
 * quorum does not need. A pre-vote needs no peer's disk.
 */
export function electionSlackMs(raft: Raft, nowMs: number): number {
  const slowestMs = raft.role === 'pre-candidate' ? 0 : peersMs(raft, 'syncMs', nowMs)
  const neededMs = slowestMs === 0 ? 0 : Math.min(slowestMs, quorumSyncMs(raft, 0, nowMs))
  return slackMs(raft, nowMs, Math.max(ownSyncMs(raft, nowMs), neededMs))
}

/**
 * Returns the sync time of the slowest disk in the fastest quorum, or Infinity if the reachable,
 * healthy replicas form no quorum. Followers normally hear from each other only during an election.
 * @param ownMs the sync time to assume for this replica's disk
 */
export function quorumSyncMs(raft: Raft, ownMs: number, nowMs: number): number {
  const syncMsOf = (pid: Pid): number => (pid === raft.pid ? ownMs : peerSyncMs(raft, pid, nowMs))
  return -quorumValue(raft.log.membership, (pid) => -syncMsOf(pid))
}

/**
 * Returns the sync time of another replica. Returns Infinity if that replica is silent, or has
 * reported that it cannot vote or be elected.
 */
export function peerSyncMs(
  { role, pace, tuning, leaderSeenMs }: Raft,
  pid: Pid,
  nowMs: number,
): number {
  const sinceMs =
    role === 'leader' ? nowMs - tuning.electionTimeoutMs : Math.max(leaderSeenMs, pace.askedMs)
  const isPresent = (pace.heardMs.get(pid) ?? -Infinity) > sinceMs
  const { syncMs = 0, hindrance } = pace.peers.get(pid) ?? {}
  return isPresent && hindrance === undefined ? syncMs : Infinity
}

/**
 * Returns when to measure a slow disk again with an empty write. Without a leader, there may be no
 * other write to measure it. The pause between measurements leaves the disk free for an election's
 * writes.
 */
export function probesAtMs(raft: Raft, nowMs: number): number {
  const { pace, tuning, disk, writesInFlight } = raft
  if (!isOwnDiskAwaited(raft, nowMs) || disk !== 'ready' || writesInFlight.length > 0)
    return Infinity
  // Wait for two timeouts after the leader was last seen. The first election begins by then, and
  // its votes measure the disk.
  const fromMs = Math.max(pace.syncedMs, raft.leaderSeenMs + 2 * tuning.electionTimeoutMs)
  return fromMs + Math.min(2 * pace.latestMs, tuning.diskStallMs)
}

function isOwnDiskAwaited(raft: Raft, nowMs: number): boolean {
  return raft.leader === undefined && ownSyncMs(raft, nowMs) > SLOW_SYNC_MS
}

/**
 * Returns how long to delay this replica's campaign so that lower pids go first. The gaps are long
 * enough for a vote request to arrive. A random delay would have to be many times as long to avoid
 * a split vote.
 */
export function staggerMs(raft: Raft, nowMs: number): number {
  const stepMs = 2 * peersMs(raft, 'roundTripMs', nowMs) + ownSyncMs(raft, nowMs)
  if (stepMs === 0) return 0
  const { pid, leader, lostLeader, log } = raft
  const isEarlier = (one: Pid): boolean => one < pid && one !== (leader ?? lostLeader?.pid)
  return stepMs * log.membership.voters.filter(isEarlier).length
}

function isRecent({ tuning }: Raft, atMs: number, nowMs: number): boolean {
  return nowMs < atMs + MEMORY_TIMEOUTS * tuning.electionTimeoutMs
}

function counted({ tuning: { electionTimeoutMs } }: Raft, ms: number, share: number): number {
  return ms < share * electionTimeoutMs ? 0 : Math.min(ms, TIMEOUTS_MAX * electionTimeoutMs)
}
