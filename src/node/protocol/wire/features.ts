/** The features that two nodes negotiate in HELLO and WELCOME. */

/** The feature bits. A session uses a feature only if both ends support it. */
export const FEATURE = {
  /** Entries may carry headers. */
  headers: 1,
  /** Entries may be error replies. */
  errorReplies: 2,
  /** Large binary values may be sent as separate frame parts. */
  separateBinaries: 4,
  /** DATA may piggyback acknowledgements for the reverse direction. */
  acknowledgements: 8,
  /** HELLO may request the member list. */
  members: 16,
  /** TAKEN may acknowledge entries that were delivered out of order. */
  taken: 32,
  /** HELLO may select a channel. */
  channels: 64,
  /**
   * A member list request may carry a `joinCluster` profile, and may share a connection with
   * sessions.
   */
  profiles: 128,
} as const

/** The bitmask of all features that this implementation supports. */
export const FEATURES = Object.values(FEATURE).reduce((all, bit) => all | bit, 0)
