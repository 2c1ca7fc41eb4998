/** The timeouts and limits of a link. */

/** The settings of a link. Times are in milliseconds. */
export interface LinkTuning {
  /**
   * The maximum delay before the first redial. It doubles with each failure, up to `backOffMaxMs`.
   */
  readonly backOffBaseMs: number
  readonly backOffMaxMs: number
  /** The timeout for opening a connection, and again for the answer to HELLO. */
  readonly connectTimeoutMs: number
  /** The silence after which an idle link sends PING. */
  readonly idlePingMs: number
  /**
   * Whether idle links send PING at multiples of `idlePingMs`, so that the process wakes only once
   * for all of them.
   */
  readonly alignsPings: boolean
  /**
   * The silence after which a PING is sent while anything waits for the receiver. It replaces
   * `idlePingMs` then.
   */
  readonly probeTimeoutMs: number
  /**
   * An idle link requests session reports with every n-th PING, to detect a receiver that has lost
   * its session state.
   */
  readonly reportEvery: number
  /** How long to wait for PONG before the link becomes `unresponsive`. */
  readonly pongTimeoutMs: number
  /**
   * How long a connection may go without receiving anything or making send progress before it is
   * closed.
   */
  readonly unresponsiveMaxMs: number
  /**
   * After the peer connects to us, how long to keep waiting for an earlier dial or for its previous
   * process.
   */
  readonly restartMs: number
  /**
   * The initial back-off after a `not-a-member` refusal. It doubles up to `notMemberRetryMaxMs`.
   */
  readonly notMemberRetryBaseMs: number
  readonly notMemberRetryMaxMs: number
  /** The retry delay after a `superseded` refusal, which means that a newer process has our pid. */
  readonly supersededRetryMs: number
  /** The minimum interval between retransmissions for reported gaps, until a PONG arrives. */
  readonly gapRewindMs: number
  /** The most retransmissions for reported gaps until a PONG arrives. */
  readonly gapRewindsMax: number
  /**
   * The timer delay from which this process counts as stalled. Deadlines are then extended, so that
   * peers do not time out wrongly.
   */
  readonly lagMinMs: number
  /** The maximum number of DATA frames on the wire. */
  readonly framesOnWireMax: number
  /**
   * The most DATA bytes to send before a PONG proves that the peer has read them. Otherwise a peer
   * that acknowledges without reading could exhaust our memory.
   */
  readonly unreadBytesMax: number
  /** The soft size limit of a DATA frame's first part. No entry is added once it is reached. */
  readonly firstPartBytesMax: number
  /** The soft size limit of a whole DATA frame. No entry is added once it is reached. */
  readonly frameBytesMax: number
  /** The maximum number of entries in one batch. */
  readonly batchEntriesMax: number
  /** The maximum number of batches in one DATA frame. */
  readonly frameBatchesMax: number
}

/** The default settings. A transport or environment may override some. */
export const LINK_TUNING: LinkTuning = {
  backOffBaseMs: 10,
  backOffMaxMs: 2_000,
  connectTimeoutMs: 5_000,
  idlePingMs: 3_000,
  alignsPings: false,
  probeTimeoutMs: 1_000,
  reportEvery: 10,
  pongTimeoutMs: 3_000,
  unresponsiveMaxMs: 60_000,
  restartMs: 1_000,
  notMemberRetryBaseMs: 1_000,
  notMemberRetryMaxMs: 15_000,
  supersededRetryMs: 30_000,
  gapRewindMs: 250,
  gapRewindsMax: 4,
  lagMinMs: 500,
  framesOnWireMax: 64,
  unreadBytesMax: 32 * 1024 * 1024,
  firstPartBytesMax: 64 * 1024,
  frameBytesMax: 1024 * 1024,
  batchEntriesMax: 1024,
  frameBatchesMax: 1024,
}
