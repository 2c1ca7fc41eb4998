/** What a leader knows of the log of a follower. */
import type { Index } from './raft-log.ts'
import type { SavedSnapshot } from '../log/saved-state.ts'
import { RingQueue } from '../../../common/base/ring-queue.ts'

/**
 * The log of a follower, as far as its leader knows.
 *
 *     match < next
 *     inFlightBytes = Σ bytes of inFlight
 *     state 'probe' implies inFlight is empty
 */
export interface Progress {
  /**
   * While it is not known where the logs agree, one request at a time looks for it. Then requests
   * follow each other without waiting for answers (thesis, section 10.2). A follower that lacks
   * entries which the leader has no more gets a snapshot.
   */
  state: 'probe' | 'replicate' | 'snapshot'
  /** The log of the follower is that of the leader up to here, and on its disk. */
  match: Index
  /** The next entry to send. */
  next: Index
  /** The requests with entries that were not answered, oldest first. */
  readonly inFlight: RingQueue<SentEntries>
  inFlightBytes: number
  /** Whether a probe was sent; the next one follows the answer, or a heartbeat. */
  isProbed: boolean
  /** The last entry of the latest probe, which need not be sent again if the probe fits. */
  probedTo: Index
  probedBytes: number
  /** Whether the next entries are being read from the disk. */
  isFetching: boolean
  /** How much of a snapshot the follower has. It is kept where the connection breaks. */
  transfer: SnapshotTransfer | undefined
  /** As a learner that will vote: see `reconfiguration.ts`. */
  catchUp: CatchUpRound | undefined
  /** The latest commit index that was sent. */
  commitSent: Index
  /** The follower waits until the entry at this index is committed. */
  awaited: Index
  /** When a later commit index must be sent, unless entries take it along. */
  commitDueMs: number
  /** When it last answered. */
  answeredMs: number
  /** The latest round that it has answered. */
  round: number
  /** The round in which the leader began with this follower. */
  readonly firstRound: number
}

/** A round in which a learner gets the entries that were there when it began. */
export interface CatchUpRound {
  readonly number: number
  readonly until: Index
  readonly sinceMs: number
}

/** A snapshot on its way to a follower: 0 <= acknowledged <= next. */
export interface SnapshotTransfer {
  readonly id: number
  /** Set once the leader has a later snapshot, while this one can still be read. */
  kept: SavedSnapshot | undefined
  /** The follower has written the bytes up to here. */
  acknowledged: number
  /** The next byte to send. */
  next: number
  /** Whether the next bytes are being read from the disk. */
  isReading: boolean
  /** When `acknowledged` has last changed, or the bytes behind it were last known to be on their way. */
  movedMs: number
  /** A heartbeat of a later round follows those bytes: its answer shows that they had time to arrive. */
  round: number
}

/** The entries of one append request. */
export interface SentEntries {
  /** The index of the last one. */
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

/** Looks again for where the logs agree, from the entry before `next` on. */
export function probeAt(progress: Progress, next: Index): void {
  progress.state = 'probe'
  progress.next = next
  progress.inFlight.drain()
  progress.inFlightBytes = 0
  progress.isProbed = false
  progress.probedTo = 0
  progress.isFetching = false
}

/** Ends the search: the follower has the entry before `next`, and all that the probe contained. */
export function startReplicating(progress: Progress): void {
  progress.isProbed = false
  if (progress.state === 'replicate') return
  progress.state = 'replicate'
  progress.next = Math.max(progress.next, progress.probedTo + 1)
}

/** Notes that entries were sent. */
export function countSent(progress: Progress, sent: SentEntries): void {
  progress.next = sent.last + 1
  progress.inFlight.push(sent)
  progress.inFlightBytes += sent.bytes
}

/** Notes that the follower has the entries up to `match`, whichever request brought them. */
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
