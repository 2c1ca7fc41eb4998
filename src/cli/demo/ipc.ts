/** Messages between the demo's parent process and its workers. */

/** Messages received from `sender` in order: the sequence numbers from `first` to `last`. */
export type SequenceRange = readonly [sender: number, first: number, last: number]

/** A node's counts of the envelopes that it has sent so far. */
export interface SentEnvelopes {
  readonly sent: number
  readonly delivered: number
  readonly inFlight: number
  /** Dead letters whose outcome is `unknown`: they may have been received. */
  readonly unknown: number
  readonly notDelivered: number
}

/** From a worker to its parent. */
export type WorkerMessage =
  /** The node is open. */
  | { readonly type: 'open' }
  /** The node is connected to all peers. */
  | { readonly type: 'ready' }
  /** What has changed since the last report. */
  | {
      readonly type: 'report'
      /** What the inbox emitted, in order. `atMs` is the time of the last message. */
      readonly ranges: readonly SequenceRange[]
      readonly atMs: number
      readonly envelopes: SentEnvelopes
    }
  | { readonly type: 'failed'; readonly code: string; readonly message: string }

/** Tells a worker to broadcast the numbers from `first` up to, but excluding, `end`. */
export interface ParentMessage {
  readonly first: number
  readonly end: number
  /** The send rate. Default: as fast as the slowest peer accepts messages. */
  readonly perSecond?: number
}

/** Returns Unix time in milliseconds, with fractions: comparable across the processes. */
export function wallClockMs(): number {
  return performance.timeOrigin + performance.now()
}
