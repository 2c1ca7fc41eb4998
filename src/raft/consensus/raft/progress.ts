/** Tracks how far each follower's log matches the leader's. */
import type { Index } from './raft-log.ts'
import type { SavedSnapshot } from '../log/saved-state.ts'
import { RingQueue } from '../../../common/base/ring-queue.ts'

/**
 * The replication progress of one follower, as its leader sees it. Invariants:
 *
 *     match < next
 *     inFlightBytes = Σ bytes of inFlight
 *     state 'probe' implies inFlight is empty
 */
export interface Progress {
  /**
   * How the leader sends entries:
   * - `probe`: one request at a time, until it finds where the logs match;
   * - `replicate`: requests are pipelined (thesis, section 10.2);
   * - `snapshot`: the follower gets a snapshot, because it is empty or needs compacted entries.
   */
  state: 'probe' | 'replicate' | 'snapshot'
  /** The highest index up to which the follower's log is known to match and be durable. */
  match: Index
  /** The next entry to send. */
  next: Index
  /** The unacknowledged requests with entries, oldest first. */
  readonly inFlight: RingQueue<SentEntries>
  inFlightBytes: number
  /**
   * Whether a probe is outstanding. The next probe waits for an answer or, after a small probe, for
   * the next heartbeat.
   */
  isProbed: boolean
  /**
   * The last entry in the latest probe. If the probe succeeds, replication continues after that
   * entry.
   */
  probedTo: Index
  probedBytes: number
  /** Whether the next entries are being read from the disk. */
  isFetching: boolean
  /**
   * The progress of a snapshot transfer. It survives a broken connection, so that the transfer can
   * resume.
   */
  transfer: SnapshotTransfer | undefined
  /**
   * The current catch-up round of a learner that is to become a voter: see `reconfiguration.ts`.
   */
  catchUp: CatchUpRound | undefined
  /** The latest commit index that was sent. */
  commitSent: Index
  /** The highest index whose commit the follower is waiting for. */
  awaited: Index
  /** The deadline for sending a newer commit index, unless an append request carries it earlier. */
  commitDueMs: number
  /** When the follower last answered, or showed another sign of life. */
  answeredMs: number
  /** The latest heartbeat round that the follower has answered. */
  round: number
  /** The leader's heartbeat round when it began to track this follower. */
  readonly firstRound: number
}

/** A catch-up round, in which a learner receives all entries that existed when the round began. */
export interface CatchUpRound {
  readonly number: number
  readonly until: Index
  readonly sinceMs: number
}

/** A snapshot on its way to a follower: 0 <= acknowledged <= next. */
export interface SnapshotTransfer {
  readonly id: number
  /** The snapshot that is being sent, if a newer one has replaced it and it is still readable. */
  kept: SavedSnapshot | undefined
  /** The follower has written the bytes up to here. */
  acknowledged: number
  /** The next byte to send. */
  next: number
  /** Whether the next bytes are being read from the disk. */
  isReading: boolean
  /**
   * When the wait before a resend began. The wait restarts whenever the transfer makes progress,
   * and while the unacknowledged bytes may still be in transit.
   */
  movedMs: number
  /**
   * The heartbeat round in which the oldest unacknowledged bytes were in transit. An answer to a
   * later round shows that they have had time to arrive.
   */
  round: number
}

/** The entries of one append request. */
export interface SentEntries {
  /** The index of the last entry in the request. */
  readonly last: Index
  readonly bytes: number
}

/** Returns the progress of a follower whose log is unknown; the first probe is at `next`. */
export function createProgress(next: Index, nowMs: number, firstRound: number): Progress {
  return {
    state: 'probe',
    match: 0,
    next,
    inFlight: new RingQueue(),
    inFlightBytes: 0,
    isProbed: false,
    probedTo: 0,
    probedBytes: 0,
    isFetching: false,
    transfer: undefined,
    catchUp: undefined,
    commitSent: 0,
    awaited: 0,
    commitDueMs: Infinity,
    answeredMs: nowMs,
    round: 0,
    firstRound,
  }
}

/** Switches to the `probe` state, and probes first at the entry before `next`. */
export function probeAt(progress: Progress, next: Index): void {
  progress.state = 'probe'
  progress.next = next
  progress.inFlight.drain()
  progress.inFlightBytes = 0
  progress.isProbed = false
  progress.probedTo = 0
  progress.isFetching = false
}

/**
 * Switches to the `replicate` state after a successful probe, and continues after the probe's
 * entries.
 */
export function startReplicating(progress: Progress): void {
  progress.isProbed = false
  if (progress.state === 'replicate') return
  progress.state = 'replicate'
  progress.next = Math.max(progress.next, progress.probedTo + 1)
}

/** Records that entries were sent. */
export function countSent(progress: Progress, sent: SentEntries): void {
  progress.next = sent.last + 1
  progress.inFlight.push(sent)
  progress.inFlightBytes += sent.bytes
}

/**
 * Records that the follower has all entries up to `match`, and releases the requests that this
 * acknowledges.
 */
export function countMatch(progress: Progress, match: Index): void {
  if (match > progress.match) progress.match = match
  if (progress.next <= progress.match) progress.next = progress.match + 1
  let oldest = progress.inFlight.at(0)
  while (oldest !== undefined && oldest.last <= progress.match) {
    progress.inFlight.shift()
    progress.inFlightBytes -= oldest.bytes
    oldest = progress.inFlight.at(0)
  }
}
