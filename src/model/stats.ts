/** Counters of a node. */
import type { DeadReason, Outcome } from './dead-letter.ts'

/**
 * Counts the envelopes for one receiver, or for all.
 *
 * Invariant: `sent = delivered + dead + inFlight`.
 */
export interface Counters {
  /** Envelopes that entered the outbox or `deliver`; a broadcast counts once for each receiver. */
  readonly sent: number
  /** Envelopes that the receiver's inbox has taken, as acknowledged. */
  readonly delivered: number
  /** Envelopes that `deadLetters` has emitted. */
  readonly dead: number
  /** Envelopes that are queued or unacknowledged. */
  readonly inFlight: number
}

/** The counters of one peer. */
export interface PeerStats extends Counters {
  /** Of those in flight, the envelopes that are not sent yet. */
  readonly queued: number
  /** Of those in flight, the envelopes that are sent. */
  readonly unacknowledged: number
  /** Envelopes from this peer that the inbox has taken. */
  readonly received: number
  /** The last round trip; undefined before the first. */
  readonly roundTripMs: number | undefined
}

/** How many dead letters had one reason and one outcome. */
export interface DeadLetterCount {
  readonly reason: DeadReason
  readonly outcome: Outcome
  readonly count: number
}

/** The counters of a node: the totals, and each present peer. */
export interface Stats extends Counters {
  /** Envelopes that the inbox has taken. */
  readonly received: number
  /** Of the received ones, those that were emitted without a subscriber. */
  readonly unobserved: number
  /** Of the received ones, replies to a `request` that had ended: the inbox does not emit them. */
  readonly lateReplies: number
  /** Buffers of `transfer` that could not be handed over, and were copied. */
  readonly copied: number
  /** Calls of `pause` that are not resumed yet. */
  readonly pauses: number
  /** By how many milliseconds this process stalled, in all: the sum of `event-loop-lag`. */
  readonly lagMs: number
  /** The dead letters by reason and outcome, without those that did not occur. */
  readonly deadLetters: readonly DeadLetterCount[]
  readonly peers: ReadonlyMap<number, PeerStats>
  /**
   * The counters of each open channel, the library's included. They are not part of the node's
   * own counters. Absent if there is no channel.
   */
  readonly channels?: ReadonlyMap<string, Stats> | undefined
  /** Absent until the node uses streams, services, topics or presence. */
  readonly flow?: FlowStats | undefined
  /** The calls that the node makes and serves, by name. Absent until it has a call or a handler. */
  readonly calls?: readonly CallStats[] | undefined
  /** Absent unless the node uses TLS. */
  readonly certificate?: CertificateStats | undefined
}

/** The calls of one definition or NestJS pattern that a node has made, or has served. */
export interface CallStats {
  readonly side: 'caller' | 'provider'
  /** In NestJS, `send` is a request and `emit` is an event. */
  readonly kind: 'request' | 'stream' | 'event'
  /** The name of the definition, or `service/pattern`. Names beyond 256 per side are `_OTHER`. */
  readonly name: string
  /** Calls that have not ended and are not waiting. */
  readonly running: number
  /** At a caller, calls that wait for a provider. At a provider, calls that wait to start. */
  readonly waiting: number
  readonly succeeded: number
  readonly failed: number
  /** Calls that were given up before their end, for example by unsubscribing. */
  readonly cancelled: number
  /** The failed calls by error code. Codes beyond the first eight are `_OTHER`. */
  readonly errors: ReadonlyMap<string, number>
  /** The total duration of the calls that have ended, in milliseconds. */
  readonly durationMs: number
  /**
   * A histogram of their durations. Each key is the upper bound of a bucket in milliseconds, up to
   * `Infinity`. A call counts in one bucket only.
   */
  readonly durations: ReadonlyMap<number, number>
}

/** The certificate that a node presents. Times are in milliseconds since 1970. */
export interface CertificateStats {
  readonly expiresAtMs: number
  /** The earliest expiry of the CAs above it. */
  readonly caExpiresAtMs: number
  /** Why the present files cannot be used; the node keeps what it has loaded before. */
  readonly reloadError?: string | undefined
}

/** The counters of streams, topics and presence. A request to `oneOf` counts as a stream. */
export interface FlowStats {
  /** The streams that this node is serving now. */
  readonly streamsServed: number
  /** The streams that it is subscribed to now, including those that wait for a provider. */
  readonly streamsObserved: number
  /** Streams that it has refused to serve. */
  readonly streamsRefused: number
  /** Streams of its own subscribers that were refused, timed out, or failed at their provider. */
  readonly streamsFailed: number
  /** The providers that `oneOf` avoids now, because they fail or are slow while others are not. */
  readonly providersEjected?: number | undefined
  readonly valuesSent: number
  readonly valuesReceived: number
  /** Values that an `overflow` policy of `serve` has dropped. */
  readonly valuesDropped: number
  /** Messages of `publish`. */
  readonly published: number
  /** Of those, the ones that no node was listening to. */
  readonly unheard: number
  /** Messages of topics that have arrived. */
  readonly heard: number
  /** Messages of topics that publishers have dropped for this node. */
  readonly missed: number
  /** The presence entries that it holds now, of all nodes. */
  readonly presences: number
}
