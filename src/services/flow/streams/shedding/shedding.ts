/**
 * The rule for shedding, which learns only from calls that have run out of time after waiting.
 * The README of this folder describes it. `bench -- shedding` compares it with no shedding, and is
 * the source of each constant that names no other.
 */

/** Of the default timeout, this share is 417 ms: longer than the pause between two keystrokes. */
const LONG_WAIT = 1 / 12
/** How many starts count as recent. Four misses in a row then exceed `WASTE_MAX`. */
const MEMORY = 16
/** The share of its starts that a service may waste: it promises four fifths of its capacity. */
const WASTE_MAX = 0.2
/**
 * The allowed wait falls to this share of a miss's wait. Two cuts fit handlers of 40% of the
 * timeout.
 */
const CUT = 0.75
/** The reserve shrinks by this share of elapsed time, which undoes a cut in about ten timeouts. */
const REGAIN = 0.025
/** A reserve that has only just sufficed would fail the next call, by jitter alone. */
const HEADROOM = 0.1
/** Callers with one hidden timeout leave at ages that differ by less than this share. */
export const SAME_AGE = 0.1

/** With only one refusal for each arrival, a queue would never shrink. */
export const REFUSALS_PER_ARRIVAL = 2

/**
 * Retries of calls that were too late go last, or they would keep an overload alive after its cause
 * has gone. One of them follows this many other calls, so that they do not starve.
 */
export const OVERTAKES_MAX = 20

/** The headers of an offer whose calls must not be shed. */
export const NEVER_SHED = { shed: 'no' } as const

/** A call that was started and has ended. */
export interface Ending {
  /** `left`: its caller has unsubscribed before the answer. */
  readonly type: 'answered' | 'timed-out' | 'left'
  readonly timeoutMs: number
  readonly waitedMs: number
  readonly ranMs: number
}

/** What one caller, or one provider, knows of a service. */
export interface Shedding {
  /** The share of recent starts that were misses: calls that ran out of time after a long wait. */
  readonly waste: number
  /** The callers' apparent timeout: the greatest age that a recent call has reached. */
  readonly inferredTimeoutMs: number
  /** For how many more calls `inferredTimeoutMs` counts. */
  readonly inferredTimeoutCalls: number
  /** Undefined while nothing is shed. */
  readonly overload: Overload | undefined
}

interface Overload {
  /** A call with less time left is stale. Timeouts below `scaleMs` need less, in proportion. */
  readonly reserveMs: number
  readonly scaleMs: number
  /** The age of the last miss, and how much of its timeout its caller did not wait for. */
  readonly ageMs: number
  readonly unusedMs: number
  /** When `reserveMs` was set. */
  readonly atMs: number
}

export const NO_EVIDENCE: Shedding = {
  waste: 0,
  inferredTimeoutMs: 0,
  inferredTimeoutCalls: 0,
  overload: undefined,
}

/** A call that has hardly waited is slow by itself, and says nothing about the queue. */
export function isLongWait(waitedMs: number, timeoutMs: number): boolean {
  return waitedMs > LONG_WAIT * timeoutMs
}

export function isOverloaded({ overload }: Shedding, nowMs: number): boolean {
  return overload !== undefined && reserveAt(overload, nowMs) > overload.unusedMs
}

/** Returns whether a waiting call should give way to a later one. */
export function isStale(
  state: Shedding,
  waitedMs: number,
  timeoutMs: number,
  nowMs: number,
): boolean {
  if (!isOverloaded(state, nowMs) || !isLongWait(waitedMs / CUT, timeoutMs)) return false
  const overload = state.overload as Overload
  const share = Math.min(1, timeoutMs / overload.scaleMs)
  return timeoutMs - waitedMs < share * reserveAt(overload, nowMs)
}

/** Returns the state after a call has ended. */
export function learn(state: Shedding, call: Ending, nowMs: number): Shedding {
  const hasWaited = isLongWait(call.waitedMs, call.timeoutMs)
  if (state === NO_EVIDENCE && !hasWaited) return state
  const ageMs = call.waitedMs + call.ranMs
  // A caller that changes its mind leaves at any age, while others stay for longer.
  const isAtInferredTimeout = Math.abs(ageMs - state.inferredTimeoutMs) <= SAME_AGE * ageMs
  const isLate = call.type === 'timed-out' || (call.type === 'left' && isAtInferredTimeout)
  const isMiss = hasWaited && isLate
  const waste = state.waste + (Number(isMiss) - state.waste) / MEMORY
  let overload = isOverloaded(state, nowMs) ? state.overload : undefined
  if (isMiss && (overload || waste > WASTE_MAX)) overload = tighten(overload, call, nowMs)
  else if (overload && call.type === 'answered' && ageMs <= call.timeoutMs)
    overload = adjust(overload, call, nowMs)
  const isOldest = ageMs >= state.inferredTimeoutMs || state.inferredTimeoutCalls === 0
  return {
    waste,
    inferredTimeoutMs: isOldest ? ageMs : state.inferredTimeoutMs,
    inferredTimeoutCalls: isOldest ? 2 * MEMORY : state.inferredTimeoutCalls - 1,
    overload,
  }
}

function reserveAt({ reserveMs, atMs }: Overload, nowMs: number): number {
  return reserveMs - REGAIN * (nowMs - atMs)
}

function tighten(former: Overload | undefined, miss: Ending, nowMs: number): Overload {
  const { timeoutMs, waitedMs, ranMs } = miss
  const neededMs = timeoutMs - CUT * waitedMs
  const reserveMs = Math.max(neededMs, former ? reserveAt(former, nowMs) : 0)
  const scaleMs = Math.min(
    (timeoutMs * reserveMs) / neededMs,
    former ? (former.scaleMs * reserveMs) / reserveAt(former, nowMs) : Infinity,
  )
  const ageMs = waitedMs + ranMs
  return { reserveMs, scaleMs, ageMs, unusedMs: Math.max(0, timeoutMs - ageMs), atMs: nowMs }
}

/**
 * Answers after a long wait keep the reserve that they have used. Quick ones show that a stall has
 * ended.
 */
function adjust(overload: Overload, call: Ending, nowMs: number): Overload {
  const { unusedMs, ageMs } = overload
  const formerMs = reserveAt(overload, nowMs)
  const ampleMs = unusedMs + Math.max(2 * call.ranMs, (1 - CUT) * ageMs)
  const usedMs = isLongWait(call.waitedMs, call.timeoutMs)
    ? unusedMs + call.ranMs + HEADROOM * ageMs
    : 0
  const reserveMs = Math.max(usedMs, formerMs - Math.max(0, formerMs - ampleMs) / MEMORY)
  return { ...overload, reserveMs, atMs: nowMs }
}
