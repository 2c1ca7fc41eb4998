/** The timeouts and limits of a replica. */

/** The timeouts and limits of a replica; times in milliseconds. */
export interface RaftTuning {
  /**
   * A follower that receives nothing from a leader for this time, to twice this time, stands for
   * election. A leader that receives answers from no quorum for this time steps down.
   */
  readonly electionTimeoutMs: number
  /** A leader sends heartbeats this often. */
  readonly heartbeatMs: number
  /**
   * A follower learns what is committed with the next entries, at the latest after this time; at
   * once where it has asked for a command or a read.
   */
  readonly commitDelayMs: number
  /** A write that takes longer than this is stalled: the replica does not lead. */
  readonly diskStallMs: number
  /** An append request has at most this many bytes of entries, or one block. */
  readonly appendBytesMax: number
  /** An append request has at most this many blocks. */
  readonly appendBlocksMax: number
  /** The bytes of entries that a follower may have unanswered. */
  readonly inFlightBytesMax: number
  /** A leader refuses proposals while it has more bytes of uncommitted entries than this. */
  readonly uncommittedBytesMax: number
  /** Beyond that, it still takes this many bytes of small blocks. */
  readonly upkeepBytesMax: number
  /** The highest version of the state machine that this replica supports. */
  readonly version: number
  /** As a leader or founder, it raises the group's version no higher than this. Default: `version`. */
  readonly targetVersion?: number | undefined
  /** The memory that the committed entries which are kept for followers may take. */
  readonly memoryBytesMax: number
  /** Whether a replica asks for votes without a new term first (thesis, section 9.6). */
  readonly preVote: boolean
  /**
   * Whether a leader steps down without a quorum, and a replica that has a leader votes for no
   * other one (thesis, sections 6.2 and 4.2.3).
   */
  readonly checkQuorum: boolean
  /**
   * How much faster one clock may run than another one, as a share of 1. Where it is set, a leader
   * answers reads without a round of heartbeats while its lease lasts (thesis, section 6.4.1).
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
