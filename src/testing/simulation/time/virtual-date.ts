/** A `Date` constructor that follows virtual time. */

/**
 * Returns a replacement for `Date`: without arguments it constructs the time `nowMs()`. Its
 * instances are real dates, and its `now` is that of `RealDate`.
 */
export function virtualDate(RealDate: DateConstructor, nowMs: () => number): DateConstructor {
  return new Proxy(RealDate, {
    construct: (target, given, newTarget) =>
      Reflect.construct(target, given.length > 0 ? given : [nowMs()], newTarget) as object,
    apply: () => new RealDate(nowMs()).toString(),
  })
}
