/** Counters of a node. */
import type { DeadReason, Outcome } from './dead-letter.ts'

/**
 * Envelope counts for one receiver, or for all receivers.
 *
 * Invariant: `sent = delivered + dead + inFlight`.
 */
export interface Counters {
  /** Envelopes that entered the outbox or `deliver`; a broadcast counts once for each receiver. */
  readonly sent: number
  /** Envelopes that the receiver's inbox has accepted and acknowledged. */
  readonly delivered: number
  /** Envelopes that `deadLetters` has emitted. */
  readonly dead: number
  /** Envelopes that are queued or unacknowledged. */
  readonly inFlight: number
}

/** The counters of one peer. */
export interface PeerStats extends Counters {
  /** In-flight envelopes that have not been sent yet. */
  readonly queued: number
  /** In-flight envelopes that have been sent but not yet acknowledged. */
  readonly unacknowledged: number
  /** Envelopes from this peer that the inbox has accepted. */
  readonly received: number
  /** The latest round-trip time, in milliseconds. Undefined until the first measurement. */
  readonly roundTripMs: number | undefined
}

/** The number of dead letters with a particular reason and outcome. */
export interface DeadLetterCount {
  readonly reason: DeadReason
  readonly outcome: Outcome
  readonly count: number
}

/** A node's counters, in total and for each current peer. */
export interface Stats extends Counters {
  /** Envelopes that the inbox has accepted. */
  readonly received: number
  /** Received envelopes that were emitted while the inbox had no subscriber. */
  readonly unobserved: number
  /** Replies that were received after their `request` had ended. The inbox does not emit them. */
  readonly lateReplies: number
  /** Buffers listed in `transfer` that could not be transferred and were copied instead. */
  readonly copied: number
  /** The number of pauses that are still in effect. */
  readonly pauses: number
  /**
   * The total time that this process has stalled, in milliseconds, summed over all `event-loop-lag`
   * events.
   */
  readonly lagMs: number
  /** Dead letter counts by reason and outcome. Combinations that have not occurred are omitted. */
  readonly deadLetters: readonly DeadLetterCount[]
  readonly peers: ReadonlyMap<number, PeerStats>
  /**
   * The counters of each open channel, including the library's own channels. They are not included
   * in the node's own counters. Absent if there is no channel.
   */
  readonly channels?: ReadonlyMap<string, Stats> | undefined
  /**
   * Counters for streams, services, topics and presence. Absent until the node uses one of them.
   */
  readonly flow?: FlowStats | undefined
  /**
   * Statistics for the calls that the node makes and serves, by name. Absent until the node makes a
   * call or has a handler.
   */
  readonly calls?: readonly CallStats[] | undefined
  /** The node's TLS certificate. Absent unless the node uses TLS. */
  readonly certificate?: CertificateStats | undefined
  /**
   * The fingerprint of the cluster secret that the node uses, followed during a rotation by that of
   * the secret which it only accepts. Absent without a cluster secret.
   */
  readonly secrets?: readonly string[] | undefined
}

/** Statistics for the calls that a node has made or served for one definition or NestJS pattern. */
export interface CallStats {
  readonly side: 'caller' | 'provider'
  /** The kind of call. In NestJS, `send` counts as a request and `emit` as an event. */
  readonly kind: 'request' | 'stream' | 'event'
  /**
   * The name of the definition, or `service/pattern`. After 256 distinct names on the caller or
   * provider side, further names are grouped under `_OTHER`.
   */
  readonly name: string
  /** Calls that have not ended and are not waiting. */
  readonly running: number
  /**
   * On a caller, the calls that are waiting for a provider. On a provider, the calls that are
   * waiting to start.
   */
  readonly waiting: number
  readonly succeeded: number
  readonly failed: number
  /** Calls that were abandoned before they finished, for example by unsubscribing. */
  readonly cancelled: number
  /**
   * The failed calls by error code. After eight distinct codes, further codes are grouped under
   * `_OTHER`.
   */
  readonly errors: ReadonlyMap<string, number>
  /** The total duration of the calls that have ended, in milliseconds. */
  readonly durationMs: number
  /**
   * A histogram of call durations. Each key is the upper bound of a bucket in milliseconds, up to
   * `Infinity`. Each call is counted in exactly one bucket.
   */
  readonly durations: ReadonlyMap<number, number>
}

/** The certificate that a node presents. Times are in milliseconds since the Unix epoch. */
export interface CertificateStats {
  readonly expiresAtMs: number
  /** The earliest expiry time of the CAs in the certificate's chain. */
  readonly caExpiresAtMs: number
  /**
   * When expiry warnings begin: 14 days before the expiry, or when a fifth of the certificate's
   * lifetime is left, whichever is later.
   */
  readonly warnsAtMs?: number | undefined
  /** When expiry warnings begin for the CAs: the earliest time of any CA in the chain. */
  readonly caWarnsAtMs?: number | undefined
  /**
   * The reason why the current TLS files cannot be used. The node keeps using the files it loaded
   * earlier.
   */
  readonly reloadError?: string | undefined
}

/** The counters of streams, topics and presence. A request to `oneOf` counts as a stream. */
export interface FlowStats {
  /** The streams that this node is serving now. */
  readonly streamsServed: number
  /**
   * The streams that this node is subscribed to now, including those still waiting for a provider.
   */
  readonly streamsObserved: number
  /** Streams that this node refused to serve. */
  readonly streamsRefused: number
  /** Streams observed by this node that were refused, timed out, or failed at the provider. */
  readonly streamsFailed: number
  /** Calls of this node that were shed, here or at a provider, because they had waited too long. */
  readonly callsShed?: number | undefined
  /**
   * The providers that `oneOf` is currently avoiding, because they are failing or slow while others
   * are healthy.
   */
  readonly providersEjected?: number | undefined
  readonly valuesSent: number
  readonly valuesReceived: number
  /** Values dropped by the `overflow` policy of `serve`. */
  readonly valuesDropped: number
  /** Messages sent with `publish`. */
  readonly published: number
  /** Published messages that no node was listening to. */
  readonly unheard: number
  /** Topic messages that this node has received. */
  readonly heard: number
  /** Topic messages that were meant for this node but were dropped by their publishers. */
  readonly missed: number
  /**
   * How long the oldest topic message has been waiting on this node for its listeners, in
   * milliseconds; 0 if none waits. A wait at another node, or in an operator, does not count.
   */
  readonly backlogAgeMs?: number | undefined
  /** The presence entries that this node currently holds, from all nodes. */
  readonly presences: number
}
