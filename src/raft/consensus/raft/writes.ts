/**
 * Collects the writes of a step, and holds back messages until the state that they rely on is
 * durable.
 *
 * A forgotten vote can elect two leaders, and a lost entry that was acknowledged may have been
 * committed. So neither a vote nor an acknowledgement is sent before it is durable (thesis, section
 * 3.8).
 */
import { invariant, protectCommitted } from './invariant.ts'
import type { EntryBlock, Index, LogPosition } from './raft-log.ts'
import type { Membership } from './membership.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Promised, Raft, RaftEffect, Unsaved } from './raft-state.ts'
import type { RaftMessage } from './raft-message.ts'
import { peerSyncMs, peersMs, quorumSyncMs } from './pace.ts'

/** A write that begins a new file takes up to this many syncs. */
const SYNCS_PER_WRITE = 5

/** Schedules a write of the changed term or vote. */
export function saveTerm(raft: Raft): void {
  unsavedOf(raft)
  raft.termWrite = raft.lastWrite + 1
}

/** Appends a block to the log. */
export function appendBlock(raft: Raft, block: EntryBlock): void {
  const { index, term } = raft.log.last
  invariant(block.first === index + 1, 'the log must have no gaps')
  invariant(block.term >= term, 'terms in the log must never decrease')
  raft.log.append(block)
  raft.isDisputed = false
  unsavedOf(raft).blocks.push(block)
}

/** Removes the entry at `index` and all later entries from the log. */
export function truncateLog(raft: Raft, index: Index): void {
  protectCommitted(index > raft.commitIndex)
  raft.log.truncateFrom(index)
  const unsaved = unsavedOf(raft)
  unsaved.truncateFrom = Math.min(unsaved.truncateFrom ?? Infinity, index)
  for (let position = 0; position < raft.writesInFlight.length; position++) {
    const write = raft.writesInFlight.at(position)
    if (write !== undefined) write.lastIndex = Math.min(write.lastIndex, index - 1)
  }
}

/** Discards the log, and restarts it after `base`, the last entry of a snapshot. */
export function restartLog(raft: Raft, base: LogPosition, membership: Membership): void {
  raft.log.restart(base, membership)
  raft.unsaved = { isRestart: true, truncateFrom: undefined, blocks: [] }
  // Writes in flight hold discarded entries, so they must not advance the durable index.
  for (let position = 0; position < raft.writesInFlight.length; position++) {
    const write = raft.writesInFlight.at(position)
    if (write !== undefined) write.lastIndex = 0
  }
}

/**
 * Returns the unsaved changes of this step. Calling it makes the step end with a write, even an
 * empty one.
 */
export function unsavedOf(raft: Raft): Unsaved {
  raft.unsaved ??= { isRestart: false, truncateFrom: undefined, blocks: [] }
  return raft.unsaved
}

/** Sends a message once the changes of this step are on the disk. */
export function promise(raft: Raft, to: Pid, message: RaftMessage): void {
  raft.promises.push({ write: raft.lastWrite + 1, term: raft.term, to, message })
}

/** Emits one write with all changes of a step. */
export function emitWrite(raft: Raft, nowMs: number, effects: RaftEffect[]): void {
  const { unsaved, term, votedFor, recovering } = raft
  if (unsaved === undefined) return
  raft.unsaved = undefined
  const number = ++raft.lastWrite
  const { log } = raft
  const { last } = log
  const [first] = unsaved.blocks
  const previousTerm = first === undefined ? 0 : (log.termAt(first.first - 1) ?? 0)
  raft.writesInFlight.push({ number, lastIndex: last.index, sentMs: nowMs })
  const write = { number, term, votedFor, recovering, last, previousTerm, ...unsaved }
  effects.push({ type: 'write', write })
}

/**
 * Records that all writes up to `number` are durable.
 * @returns the held messages that may now be sent. Those of an earlier term are dropped, because no
 *   replica waits for them
 */
export function noteWritten(raft: Raft, number: number): readonly Promised[] {
  const { writesInFlight, promises, log } = raft
  raft.durableWrite = Math.max(raft.durableWrite, number)
  let oldest = writesInFlight.at(0)
  while (oldest !== undefined && oldest.number <= number) {
    log.durableIndex = Math.max(log.durableIndex, oldest.lastIndex)
    writesInFlight.shift()
    oldest = writesInFlight.at(0)
  }
  const released: Promised[] = []
  for (
    let next = promises.at(0);
    next !== undefined && next.write <= number;
    next = promises.at(0)
  ) {
    promises.shift()
    if (next.term === raft.term) released.push(next)
  }
  return released
}

/**
 * Returns when the disk could start on the oldest write in flight, or Infinity if there is none.
 */
export function syncBeganMs({ writesInFlight, pace }: Raft): number {
  return Math.max(writesInFlight.at(0)?.sentMs ?? Infinity, pace.syncedMs)
}

/**
 * Returns when the oldest write in flight counts as stalled, or Infinity if there is none. The
 * limit is longer if the group has to rely on slow disks, because another leader would be no
 * better.
 */
export function stallsAtMs(raft: Raft, nowMs: number): number {
  const isSlow = (syncMs: number): boolean => SYNCS_PER_WRITE * syncMs > raft.tuning.diskStallMs
  const ownMs = isSlow(raft.pace.syncMs) && mayBeNeeded(raft, nowMs) ? raft.pace.syncMs : 0
  const slowestMs = Math.max(ownMs, peersMs(raft, 'syncMs', nowMs))
  const syncMs = isSlow(slowestMs) ? Math.min(slowestMs, quorumSyncMs(raft, Infinity, nowMs)) : 0
  const usualMs = SYNCS_PER_WRITE * syncMs
  return syncBeganMs(raft) + Math.max(raft.tuning.diskStallMs, usualMs)
}

/**
 * Returns whether this replica's slow disk must be tolerated: to vote while there is no leader, or
 * to lead when no other voter could. Any other leader resigns, because its successor may reach
 * replicas that it cannot.
 */
function mayBeNeeded(raft: Raft, nowMs: number): boolean {
  if (raft.role !== 'leader') return raft.leader === undefined
  return raft.log.membership.voters.every((pid) => peerSyncMs(raft, pid, nowMs) === Infinity)
}
