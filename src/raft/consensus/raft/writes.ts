/**
 * What the disk must get, and what waits for it.
 *
 * A vote that is forgotten elects two leaders, and an acknowledged entry that is lost was perhaps
 * committed. Both are promises, and no promise leaves before the disk has it (thesis, section 3.8).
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

/** Notes that the term or the vote has changed. */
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

/** Removes the entry at `index` and all entries behind it from the log. */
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

/** Lets the log begin anew behind an entry that a snapshot contains. */
export function restartLog(raft: Raft, base: LogPosition, membership: Membership): void {
  raft.log.restart(base, membership)
  raft.unsaved = { isRestart: true, truncateFrom: undefined, blocks: [] }
  // What they bring is not part of the log any more.
  for (let position = 0; position < raft.writesInFlight.length; position++) {
    const write = raft.writesInFlight.at(position)
    if (write !== undefined) write.lastIndex = 0
  }
}

/** Returns the changes of this step. The step ends with a write, even if they stay empty. */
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
 * Notes that all writes up to `number` are on the disk.
 *
 * @returns the promises that may leave now; those of a former term are dropped, because no replica
 *   waits for them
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

/** Returns when the disk could begin with the oldest write; Infinity where none is in flight. */
export function syncBeganMs({ writesInFlight, pace }: Raft): number {
  return Math.max(writesInFlight.at(0)?.sentMs ?? Infinity, pace.syncedMs)
}

/**
 * Returns when the oldest write counts as stalled; Infinity where none is in flight. Where the other
 * disks are as slow, another leader would be no better.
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
 * Returns whether a slow disk may keep its own pace: to vote, or to lead where no other voter could.
 * Any other leader hands over, because its successor may reach replicas that it does not.
 */
function mayBeNeeded(raft: Raft, nowMs: number): boolean {
  if (raft.role !== 'leader') return raft.leader === undefined
  return raft.log.membership.voters.every((pid) => peerSyncMs(raft, pid, nowMs) === Infinity)
}
