/** The features that two nodes negotiate in HELLO and WELCOME. */

/** The features of HELLO and WELCOME, as bits: a frame uses those that both ends have. */
export const FEATURE = {
  /** Entries may carry headers. */
  headers: 1,
  /** Entries may be error replies. */
  errorReplies: 2,
  /** The contents of large binaries may be parts of their own. */
  separateBinaries: 4,
  /** Batches may acknowledge the session of the other direction. */
  acknowledgements: 8,
  /** HELLO may ask for the members. */
  members: 16,
  /** TAKEN reports entries that were delivered before those in front of them. */
  taken: 32,
  /** HELLO may name a channel. */
  channels: 64,
  /** A request for the members may carry a profile, and share a connection with sessions. */
  profiles: 128,
} as const

/** The features of this implementation. */
export const FEATURES = Object.values(FEATURE).reduce((all, bit) => all | bit, 0)
