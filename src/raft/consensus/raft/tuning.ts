/** The timeouts and limits of a replica. */

/** The timeouts and limits of a replica; times in milliseconds. */
export interface RaftTuning {
  /**
   * A follower starts an election after one to two times this long without a message from the
   * leader. A leader steps down after this long without answers from a quorum. Slow links and disks
   * can add to these times.
   */
  readonly electionTimeoutMs: number
  /** A leader sends heartbeats this often. */
  readonly heartbeatMs: number
  /**
   * Maximum delay before a follower is sent a new commit index, if no entries carry it earlier. A
   * follower that waits for a command or a read is sent it at once.
   */
  readonly commitDelayMs: number
  /**
   * A write that takes longer than this counts as stalled, unless the group has to rely on slow
   * disks. A replica with a stalled disk does not lead.
   */
  readonly diskStallMs: number
  /** Maximum bytes of entries per append request. A larger block is sent alone. */
  readonly appendBytesMax: number
  /** Maximum number of blocks per append request. */
  readonly appendBlocksMax: number
  /** The leader stops sending entries to a follower while this many bytes are unacknowledged. */
  readonly inFlightBytesMax: number
  /** A leader refuses proposals while it has more bytes of uncommitted entries than this. */
  readonly uncommittedBytesMax: number
  /** A reserve above `uncommittedBytesMax` for small blocks, such as lease renewals. */
  readonly upkeepBytesMax: number
  /** The highest version of the state machine that this replica supports. */
  readonly version: number
  /** Memory limit for the committed entries that are cached for followers. */
  readonly memoryBytesMax: number
  /** Whether a replica holds a pre-vote before it increments its term (thesis, section 9.6). */
  readonly preVote: boolean
  /**
   * Whether a leader steps down without a quorum, and a replica with a current leader refuses to
   * vote (thesis, sections 6.2 and 4.2.3).
   */
  readonly checkQuorum: boolean
  /**
   * The maximum relative drift between two clocks, as a fraction. If it is set, a leader may answer
   * reads without a round of heartbeats while its lease lasts (thesis, section 6.4.1).
   */
  readonly leaseClockDrift: number | undefined
}

/** The defaults. */
export const RAFT_TUNING: RaftTuning = {
  electionTimeoutMs: 1_000,
  heartbeatMs: 100,
  commitDelayMs: 5,
  diskStallMs: 2_000,
  appendBytesMax: 256 * 1024,
  appendBlocksMax: 4096,
  inFlightBytesMax: 1024 * 1024,
  uncommittedBytesMax: 64 * 1024 * 1024,
  upkeepBytesMax: 16 * 1024 * 1024,
  version: 1,
  memoryBytesMax: 16 * 1024 * 1024,
  preVote: true,
  checkQuorum: true,
  leaseClockDrift: undefined,
}
