/**
 * Log compaction and snapshot transfer. The log discards the entries that a snapshot includes, and
 * a follower that needs those entries gets the snapshot instead (thesis, section 5.1).
 *
 * The leader reads its snapshot file in chunks, and sends each as a `snapshot-part`. It keeps a
 * window of chunks in flight, and heartbeats continue meanwhile. The follower writes each chunk,
 * and reports the offset to continue from in a `snapshot-answer`. After the last chunk, the
 * follower restores its state from the snapshot.
 */
import type { Pid } from '../../../common/model/pid.ts'
import type { SavedSnapshot } from '../log/saved-state.ts'
import type { Raft, RaftEffect, RaftEvent } from './raft-state.ts'
import type { SnapshotAnswer, SnapshotPart } from './raft-message.ts'
import type { Index } from './raft-log.ts'
import type { StepContext } from '../../../common/model/step.ts'
import { acceptLeader, checkCommitted, checkRecovery } from './following.ts'
import { becomeFollower } from './roles.ts'
import { slackMs } from './pace.ts'
import { type Progress, type SnapshotTransfer, probeAt } from './progress.ts'
import { protectCommitted } from './invariant.ts'
import { restartLog } from './writes.ts'

/**
 * The send window for snapshots, as a multiple of `inFlightBytesMax`. The link decides how much of
 * it is really in flight.
 */
const WINDOWS = 8

type Event<Type extends RaftEvent['type']> = Extract<RaftEvent, { readonly type: Type }>

/**
 * Records a new local snapshot, and compacts the log only up to the previous snapshot, so that most
 * followers that were away can catch up from the log. If an older snapshot is kept for a transfer,
 * so are the entries after it.
 */
export function onSnapshotTaken(
  raft: Raft,
  { snapshot, keptIds = [] }: Event<'snapshot-taken'>,
  effects: RaftEffect[],
): void {
  let index = raft.snapshot?.last.index ?? 0
  for (const { transfer } of raft.followers.values()) {
    if (transfer === undefined) continue
    transfer.kept = keptIds.includes(transfer.id) ? sentSnapshot(raft, transfer) : undefined
    index = Math.min(index, transfer.kept?.last.index ?? index)
  }
  raft.snapshot = snapshot
  if (index > raft.log.base.index) compact(raft, index, effects)
}

/**
 * Returns the snapshot to send: the one that the transfer has kept, if the log still has the
 * entries after it, and otherwise the latest.
 */
function sentSnapshot(raft: Raft, transfer?: SnapshotTransfer): SavedSnapshot | undefined {
  const kept = transfer?.kept
  return kept !== undefined && kept.last.index >= raft.log.base.index ? kept : raft.snapshot
}

/**
 * Compacts the log up to the latest snapshot. Followers that were away may then need the snapshot.
 */
export function compactFully(raft: Raft, effects: RaftEffect[]): void {
  if (raft.snapshot !== undefined) compact(raft, raft.snapshot.last.index, effects)
}

/** Discards entries that a durable snapshot includes. */
function compact({ log }: Raft, index: Index, effects: RaftEffect[]): void {
  log.compactTo(index)
  effects.push({ type: 'compact', index })
}

/**
 * Returns whether a follower needs a snapshot because the leader has compacted its next entry. An
 * empty follower also gets the snapshot if there is one, because it is usually smaller than the
 * entries that it includes.
 */
export function lacksEntries({ log, snapshot }: Raft, { next }: Progress): boolean {
  return next <= log.base.index || (next === 1 && snapshot !== undefined)
}

/**
 * Starts reading the next chunk of a snapshot for a follower, if the send window has room.
 * `onSnapshotRead` sends the chunk.
 */
export function sendSnapshot(
  raft: Raft,
  to: Pid,
  progress: Progress,
  nowMs: number,
  effects: RaftEffect[],
): void {
  const { tuning } = raft
  const snapshot = sentSnapshot(raft, progress.transfer)
  if (snapshot === undefined) return
  const { id, last, bytes: size } = snapshot
  if (progress.state !== 'snapshot' || progress.transfer?.id !== id) {
    probeAt(progress, last.index + 1)
    progress.state = 'snapshot'
    const acknowledged = progress.transfer?.id === id ? progress.transfer.acknowledged : 0
    const next = acknowledged
    progress.transfer = {
      id,
      kept: snapshot === raft.snapshot ? undefined : snapshot,
      acknowledged,
      next,
      isReading: false,
      movedMs: nowMs,
      round: raft.round,
    }
  }
  const { transfer } = progress
  if (progress.round <= transfer.round) transfer.movedMs = nowMs
  if (nowMs >= transfer.movedMs + tuning.electionTimeoutMs + 2 * slackMs(raft, nowMs)) {
    // No progress, so resend the unacknowledged bytes. If all were acknowledged, start over: the
    // follower has not installed the snapshot, perhaps because it crashed.
    if (transfer.acknowledged === size) transfer.acknowledged = 0
    transfer.next = transfer.acknowledged
    transfer.isReading = false
    transfer.movedMs = nowMs
  }
  const isFull = transfer.next - transfer.acknowledged >= WINDOWS * tuning.inFlightBytesMax
  if (transfer.isReading || isFull || transfer.next === size) return
  transfer.isReading = true
  const bytes = Math.min(tuning.appendBytesMax, size - transfer.next)
  effects.push({ type: 'read-snapshot', to, id, offset: transfer.next, bytes })
}

/** Sends bytes of the snapshot, if the follower still needs them. */
export function onSnapshotRead(
  raft: Raft,
  { to, id, offset, bytes }: Event<'snapshot-read'>,
  effects: RaftEffect[],
): void {
  const { term, followers } = raft
  const transfer = followers.get(to)?.transfer
  if (transfer?.id !== id || transfer.next !== offset || !transfer.isReading) return
  transfer.isReading = false
  if (bytes.length === 0) transfer.kept = undefined
  const snapshot = sentSnapshot(raft, transfer)
  if (snapshot?.id !== id || bytes.length === 0) return
  if (transfer.next === transfer.acknowledged) transfer.round = raft.round
  transfer.next += bytes.length
  const { last, bytes: size } = snapshot
  const part = { type: 'snapshot-part', term, id, last, size, offset, bytes } as const
  effects.push({ type: 'send', to, message: part })
}

/** Records how many bytes of the snapshot a follower has written. */
export function onSnapshotAnswer(
  raft: Raft,
  from: Pid,
  { term, id, offset }: SnapshotAnswer,
  context: StepContext,
): void {
  if (term > raft.term) {
    becomeFollower(raft, term, undefined, context)
    return
  }
  const progress = raft.followers.get(from)
  const transfer = progress?.transfer
  if (progress === undefined || transfer?.id !== id || term < raft.term) return
  progress.answeredMs = context.nowMs
  if (offset === transfer.acknowledged || offset > (sentSnapshot(raft, transfer)?.bytes ?? 0))
    return
  // Continue from the follower's offset if it has lost bytes, or is ahead of what was sent.
  if (offset < transfer.acknowledged || offset > transfer.next) {
    transfer.next = offset
    transfer.isReading = false
  }
  transfer.acknowledged = offset
  transfer.movedMs = context.nowMs
  transfer.round = raft.round
}

/** Ends the snapshot transfer once the follower has all entries that the leader has compacted. */
export function checkTransfer(raft: Raft, progress: Progress, match: Index): void {
  if (match === 0 || match < raft.log.base.index) return
  probeAt(progress, match + 1)
  progress.state = 'replicate'
  progress.transfer = undefined
}

/**
 * Writes the next chunk of the leader's snapshot. A chunk that is out of order is dropped, and
 * answered with the offset that has been written.
 */
export function onSnapshotPart(
  raft: Raft,
  from: Pid,
  part: SnapshotPart,
  context: StepContext,
  effects: RaftEffect[],
): void {
  const { term, id, last, offset, bytes, size } = part
  if (!acceptLeader(raft, from, term, context)) {
    // Answer with the current term, so that the stale leader steps down.
    answer(raft, from, id, 0, effects)
    return
  }
  checkCommitted(raft, last)
  if (last.index <= raft.commitIndex) {
    // The snapshot is not needed. Committed entries match in every log, so acknowledge them
    // instead.
    raft.comparedIndex = Math.max(raft.comparedIndex, last.index)
    raft.answerDue = true
    return
  }
  protectCommitted(!raft.isDisputed || raft.log.termAt(last.index) === last.term)
  if (raft.disk !== 'ready') return
  if (offset === 0 && raft.receiving?.id !== id) {
    raft.receiving = { id, last, from, size, arrived: 0, written: 0 }
  }
  const { receiving } = raft
  if (receiving?.id !== id || receiving.arrived !== offset) {
    effects.push({ type: 'ignored', from, reason: 'snapshot-order' })
    answer(raft, from, id, receiving?.id === id ? receiving.written : 0, effects)
    return
  }
  receiving.arrived += bytes.length
  const isLast = receiving.arrived === size
  effects.push({ type: 'write-snapshot', id, offset, bytes, isLast })
}

/**
 * Acknowledges a written chunk, so that the leader can send more. If the write has failed, the
 * transfer starts over.
 */
export function onSnapshotWritten(
  raft: Raft,
  { id, end, isWritten }: Event<'snapshot-written'>,
  effects: RaftEffect[],
): void {
  const { receiving, leader } = raft
  if (receiving?.id !== id) return
  if (isWritten) receiving.written = end
  else raft.receiving = undefined
  if (leader !== undefined) answer(raft, leader, id, isWritten ? end : 0, effects)
}

/**
 * Installs the leader's snapshot. If the log has the snapshot's last entry, the entries after it
 * are kept. Otherwise the whole log is discarded (thesis, figure 5.3).
 */
export function onSnapshotReceived(
  raft: Raft,
  { id, snapshot }: Event<'snapshot-received'>,
  effects: RaftEffect[],
): void {
  const from = raft.receiving?.from
  if (raft.receiving?.id === id) raft.receiving = undefined
  if (snapshot === undefined) {
    if (from !== undefined) effects.push({ type: 'ignored', from, reason: 'snapshot-damaged' })
    return
  }
  raft.snapshot = snapshot
  const { last, membership } = snapshot
  if (last.index <= raft.commitIndex) return
  if (raft.log.termAt(last.index) !== last.term) restartLog(raft, last, membership)
  raft.commitIndex = last.index
  raft.comparedIndex = Math.max(raft.comparedIndex, last.index)
  raft.answerDue = true
  checkRecovery(raft)
  effects.push({ type: 'restore', snapshot })
  compact(raft, last.index, effects)
}

function answer(raft: Raft, to: Pid, id: number, offset: number, effects: RaftEffect[]): void {
  const { term } = raft
  effects.push({ type: 'send', to, message: { type: 'snapshot-answer', term, id, offset } })
}
