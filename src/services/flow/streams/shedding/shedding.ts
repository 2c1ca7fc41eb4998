/**
 * The load shedding rule. It reacts only to misses: calls that ran out of time after a long wait.
 * See this folder's README. Unless noted otherwise, the constants come from `bench -- shedding`,
 * which compares the rule with no shedding.
 */

/**
 * The fraction of the timeout above which a wait is long. By default that is 417 ms, longer than
 * the pause between two keystrokes.
 */
const LONG_WAIT = 1 / 12
/**
 * The approximate number of recent calls in the moving average `waste`. With this value, four
 * consecutive calls that time out after a long wait exceed `WASTE_MAX`.
 */
const MEMORY = 16
/**
 * The fraction of started calls that may time out after a long wait before shedding begins. This
 * keeps the promise that a service delivers 80% of its capacity.
 */
const WASTE_MAX = 0.2
/**
 * After a call times out, the allowed wait is cut to this fraction of that call's wait. Two cuts
 * suffice for handlers that take 40% of the timeout.
 */
const CUT = 0.75
/**
 * How fast the time that a call must have left (`reserveMs`) decays, as a fraction of elapsed time.
 * This undoes one `CUT` in about ten times the timeout.
 */
const REGAIN = 0.025
/**
 * The safety margin on the time that a call must have left. Without it, jitter alone would make the
 * next call time out.
 */
const HEADROOM = 0.1
/**
 * Calls unsubscribed at ages that differ by less than this fraction are assumed to share one
 * timeout.
 */
export const SAME_AGE = 0.1

/**
 * How many stale calls may be shed for each new call. With only one, a queue would never shrink.
 */
export const REFUSALS_PER_ARRIVAL = 2

/**
 * The most calls that may overtake a waiting retry, so that retries do not starve. Retries of shed
 * or timed-out calls otherwise go last, or they would prolong an overload.
 */
export const OVERTAKES_MAX = 20

/** The headers by which a provider's offer asks callers not to shed its calls. */
export const NEVER_SHED = { shed: 'no' } as const

/** A call that was started and has ended. */
export interface Ending {
  /** How the call ended. `left` means that the caller unsubscribed before the answer. */
  readonly type: 'answered' | 'timed-out' | 'left'
  readonly timeoutMs: number
  readonly waitedMs: number
  readonly ranMs: number
}

/** The load shedding state that one caller or provider keeps for a service. */
export interface Shedding {
  /** The fraction of recently started calls that ran out of time after a long wait. */
  readonly waste: number
  /** The callers' apparent timeout: the greatest age that a recent call has reached. */
  readonly inferredTimeoutMs: number
  /** For how many more calls `inferredTimeoutMs` remains valid. */
  readonly inferredTimeoutCalls: number
  /** The current shedding thresholds. Undefined while nothing is shed. */
  readonly overload: Overload | undefined
}

interface Overload {
  /**
   * A waiting call with less time left than this may be shed. Reduced in proportion for timeouts
   * below `scaleMs`.
   */
  readonly reserveMs: number
  readonly scaleMs: number
  /**
   * The age of the last call that ran out of time. `unusedMs` is how long before its timeout its
   * caller gave up.
   */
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

/**
 * Returns whether a wait is long relative to the timeout. After a short wait, a timeout shows only
 * that the call itself is slow.
 */
export function isLongWait(waitedMs: number, timeoutMs: number): boolean {
  return waitedMs > LONG_WAIT * timeoutMs
}

export function isOverloaded({ overload }: Shedding, nowMs: number): boolean {
  return overload !== undefined && reserveAt(overload, nowMs) > overload.unusedMs
}

/**
 * Returns whether a waiting call has too little time left, and should be shed in favour of a newer
 * call.
 */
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

/** Returns the new shedding state after a call has ended. */
export function learn(state: Shedding, call: Ending, nowMs: number): Shedding {
  const hasWaited = isLongWait(call.waitedMs, call.timeoutMs)
  if (state === NO_EVIDENCE && !hasWaited) return state
  const ageMs = call.waitedMs + call.ranMs
  // Treat an unsubscription as a timeout only near the inferred timeout. Ordinary cancellations
  // occur at any age.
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
 * Updates the time that a call must have left (`reserveMs`) after a timely answer. An answer after
 * a long wait keeps it at least as high as that call needed. Quick answers lower it, because they
 * show that a temporary slowdown has ended.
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
