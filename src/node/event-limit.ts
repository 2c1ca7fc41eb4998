/**
 * Rate-limits the node events that a peer can trigger at will. Without keys, any process can
 * trigger them.
 */
import type { NodeEvent } from '../common/model/node-event.ts'
import type { Pid } from '../common/model/pid.ts'
import { TokenBucket } from '../common/base/token-bucket.ts'
import { remember } from '../common/base/remember.ts'

const BOUNDED_TYPES = [
  'bad-frame',
  'refused-peer',
  'refused-by-peer',
  'peer-restarted',
  'admit-failed',
  'pid-taken',
] as const

/** A node event of a rate-limited type. */
export type BoundedEvent = Extract<NodeEvent, { readonly type: (typeof BOUNDED_TYPES)[number] }>

/** The rate limit for each combination of event type and pid. */
const OF_PID = { perSecond: 1, burst: 32 }
/** The overall rate limit for each event type, because one process can claim any number of pids. */
const OF_TYPE = { perSecond: 10, burst: 8_192 }

/** The rate limiter state of one event type. */
interface TypeLimit {
  readonly bucket: TokenBucket
  /**
   * One token bucket per pid, least recently used first. Bad frames from unknown senders share the
   * key `undefined`.
   */
  readonly pids: Map<Pid | undefined, TokenBucket>
  /** The number of events suppressed since the last emitted event. */
  omitted: number
}

/**
 * A rate limiter for events. It reports the number of suppressed events in the `detail` of the next
 * emitted event of the same type.
 */
export class EventLimit {
  readonly #monotonicMs: () => number
  readonly #types = new Map<string, TypeLimit>()

  constructor(monotonicMs: () => number) {
    this.#monotonicMs = monotonicMs
  }

  /** Returns the event to emit, or undefined if the rate limit suppresses it. */
  admit(event: BoundedEvent): BoundedEvent | undefined {
    const nowMs = this.#monotonicMs()
    const limit = this.#limitOf(event.type)
    const ofPid = limit.pids.get(event.pid) ?? bucketOf(OF_PID)
    if (Math.max(limit.bucket.readyMs, ofPid.readyMs) > nowMs) {
      limit.omitted++
      return undefined
    }
    limit.bucket.spend(1, nowMs)
    ofPid.spend(1, nowMs)
    remember(limit.pids, event.pid, ofPid, OF_TYPE.burst)
    const { omitted } = limit
    if (omitted === 0) return event
    limit.omitted = 0
    const count = `earlier events suppressed: ${omitted}`
    return {
      ...event,
      detail: event.detail === undefined ? count : `${event.detail} (${count})`,
    }
  }

  #limitOf(type: string): TypeLimit {
    let limit = this.#types.get(type)
    if (limit === undefined) {
      limit = { bucket: bucketOf(OF_TYPE), pids: new Map(), omitted: 0 }
      this.#types.set(type, limit)
    }
    return limit
  }
}

function bucketOf({ perSecond, burst }: typeof OF_PID): TokenBucket {
  // Use `burst - 1`, because a `TokenBucket` allows one more event that overdraws it.
  return new TokenBucket(perSecond, (1_000 * (burst - 1)) / perSecond)
}

/**
 * Returns whether an event is of a rate-limited type, which other processes can trigger at will.
 */
export function isBounded(event: NodeEvent): event is BoundedEvent {
  return (BOUNDED_TYPES as readonly string[]).includes(event.type)
}
