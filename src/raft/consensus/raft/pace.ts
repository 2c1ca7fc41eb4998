/**
 * How slow the links and disks of a group are, and how much longer its replicas therefore wait.
 *
 * These times only add to the configured timeout, and lease reads use none of them. So a wrong
 * measurement can delay an election, but cannot break safety. On a fast network all terms are 0.
 */
import type { Pid } from '../../../common/model/pid.ts'
import { quorumValue } from './quorum.ts'
import type { PeerPace, Raft } from './raft-state.ts'

/** Times below this share of the election timeout count as 0. */
const NEGLIGIBLE = { roundTrip: 1 / 50, sync: 1 / 20 } as const
/** In election timeouts: the longest time that counts, and how long a sync is remembered. */
const TIMEOUTS_MAX = 10
const MEMORY_TIMEOUTS = 30
const SLOW_SYNC_MS = 250
/** This many slow syncs in a row are no accident. */
export const SLOW_SYNCS = 3
/** On a steady disk, a write that waits for a seal and begins a file takes fewer syncs than this. */
const STALL_FACTOR = 8

/**
 * Notes a sync that has ended. One quick sync does not end a slow period.
 *
 * @param blockedMs the part of `tookMs` that is not the disk's. It delays an election all the same
 * @returns false if the disk has stalled. Only another sync can tell whether that is over.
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
    // Disks often recover together. Those that are still slow say so in the next pre-vote.
    for (const [pid, peer] of pace.peers) pace.peers.set(pid, { ...peer, syncMs: 0 })
  }
  return isKnown
}

/** Notes what a packet says. */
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
 * Returns how much longer an exchange takes that waits for two disks in a row, such as a vote. Each
 * write may have to wait for the sync before it.
 */
export function slackMs(
  raft: Raft,
  nowMs: number,
  syncMs: number = Math.max(ownSyncMs(raft, nowMs), peersMs(raft, 'syncMs', nowMs)),
): number {
  return 2 * peersMs(raft, 'roundTripMs', nowMs) + 4 * syncMs
}

/** As `slackMs`, but without the disks that an election does not need. A pre-vote needs no other. */
export function electionSlackMs(raft: Raft, nowMs: number): number {
  const slowestMs = raft.role === 'pre-candidate' ? 0 : peersMs(raft, 'syncMs', nowMs)
  const neededMs = slowestMs === 0 ? 0 : Math.min(slowestMs, quorumSyncMs(raft, 0, nowMs))
  return slackMs(raft, nowMs, Math.max(ownSyncMs(raft, nowMs), neededMs))
}

/**
 * Returns the slowest sync in the quickest quorum of the replicas that are present and unhindered;
 * Infinity if they make none. Followers hear each other only in an election.
 *
 * @param ownMs what the own disk counts as
 */
export function quorumSyncMs(raft: Raft, ownMs: number, nowMs: number): number {
  const syncMsOf = (pid: Pid): number => (pid === raft.pid ? ownMs : peerSyncMs(raft, pid, nowMs))
  return -quorumValue(raft.log.membership, (pid) => -syncMsOf(pid))
}

/** Returns how long a sync of another replica takes; Infinity if that is absent or hindered. */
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
 * Returns when an empty write is to measure a slow disk again: without a leader, nothing else would.
 * The pause leaves the disk free for the next write of an election.
 */
export function probesAtMs(raft: Raft, nowMs: number): number {
  const { pace, tuning, disk, writesInFlight } = raft
  if (!isOwnDiskAwaited(raft, nowMs) || disk !== 'ready' || writesInFlight.length > 0)
    return Infinity
  // The first election begins within two timeouts, and its votes measure the disk.
  const fromMs = Math.max(pace.syncedMs, raft.leaderSeenMs + 2 * tuning.electionTimeoutMs)
  return fromMs + Math.min(2 * pace.latestMs, tuning.diskStallMs)
}

function isOwnDiskAwaited(raft: Raft, nowMs: number): boolean {
  return raft.leader === undefined && ownSyncMs(raft, nowMs) > SLOW_SYNC_MS
}

/**
 * Returns how long a replica lets others stand first. The voters are staggered in the order of
 * their pids, far enough apart for a vote request to arrive: a random delay would have to be many
 * times as long to avoid a split vote.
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
