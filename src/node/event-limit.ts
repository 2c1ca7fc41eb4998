/** Bounds the events that a peer, or any process where there are no keys, can cause at will. */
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

/** The events that are bounded. */
export type BoundedEvent = Extract<NodeEvent, { readonly type: (typeof BOUNDED_TYPES)[number] }>

/** Of one type and pid, 32 are emitted at once, and then one per second. */
const OF_PID = { perSecond: 1, burst: 32 }
/** The same of one type: a process can name any number of pids. */
const OF_TYPE = { perSecond: 10, burst: 8_192 }

/** What may be emitted of one type. */
interface TypeLimit {
  readonly bucket: TokenBucket
  /** By pid, the oldest first. Bad frames of unknown senders share one. */
  readonly pids: Map<Pid | undefined, TokenBucket>
  /** Events that were not emitted, since the last one that was. */
  omitted: number
}

/** Counts the events that are not emitted, and adds their number to the next one of their type. */
export class EventLimit {
  readonly #monotonicMs: () => number
  readonly #types = new Map<string, TypeLimit>()

  constructor(monotonicMs: () => number) {
    this.#monotonicMs = monotonicMs
  }

  /** Returns the event to emit; undefined where it is only counted. */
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
  // A bucket is ready until its burst is exceeded: the last one is that which exceeds it.
  return new TokenBucket(perSecond, (1_000 * (burst - 1)) / perSecond)
}

/** Returns whether others decide how often an event happens. */
export function isBounded(event: NodeEvent): event is BoundedEvent {
  return (BOUNDED_TYPES as readonly string[]).includes(event.type)
}
