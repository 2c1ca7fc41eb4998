/** Rounding of virtual time to microseconds, which keeps traces readable. */

/** The tolerance for floating-point error, in microseconds. */
const EPSILON = 1e-4

/** Rounds to the nearest microsecond. */
export function toMicros(ms: number): number {
  return Math.round(ms * 1000) / 1000
}

/**
 * Rounds `ms` up to a whole microsecond. The result is never before `nowMs`. If `ms` is after
 * `nowMs`, so is the result.
 *
 * Rounding down could fire a timer early. RxJS would then reschedule it for the remainder, at the
 * same instant, forever.
 */
export function atOrAfter(ms: number, nowMs: number): number {
  if (ms <= nowMs) return nowMs
  return Math.max(
    Math.ceil(ms * 1000 - EPSILON) / 1000,
    (Math.floor(nowMs * 1000 + EPSILON) + 1) / 1000,
  )
}
