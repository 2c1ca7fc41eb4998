/**
 * Finds the providers of a service that fail or are slow while the others are not, and keeps calls
 * from them until they have recovered. The model is the outlier detection of Envoy.
 *
 * One provider always remains, and at most half are ejected as slow.
 */

/** An ejected provider gets a probe after this long and this many other calls. */
const PROBE_AFTER_MS = 1_000
const PROBE_AFTER_CALLS = 24
/** With few calls, it gets one after this long. */
const PROBE_AFTER_MS_MAX = 9_000
/** One quick call can be luck. */
const QUICK_PROBES_MIN = 3
/** A difference of this many standard errors arises by chance once in 10,000 comparisons. */
const STANDARD_ERRORS_MIN = 3.7
/** A comparison that is undecided after this many calls on both sides begins again. */
const COMPARED_CALLS_MAX = 64
/** The typical duration follows about this many calls. */
const TYPICAL_CALLS = 16
/** Failures that all providers have alike give one this many in a row, and another none, only rarely. */
const STREAK_CALLS = 8
const SLOW_FACTOR = 3
/** Well above `SLOW_FACTOR`, because a silent stream is noted as if it had answered then. */
const SILENT_FACTOR = 10
/** A provider hangs after this many abandoned calls in a row, as many as an ejection takes. */
const HANGING_CALLS = 5

/** What makes an outlier in one measure. */
interface Criterion {
  /** By how much its mean must exceed that of the others. */
  readonly excess: number
  /** How many bad calls it needs, and how many of them one after another: a stall hits many. */
  readonly badCalls: number
  readonly rounds: number
  /** How many standard errors it needs if the others are not at zero either. */
  readonly errorsIfShared: number
}

const CRITERIA = {
  failing: { excess: 0.3, badCalls: 5, rounds: 2, errorsIfShared: 4.5 },
  slow: { excess: Math.log(SLOW_FACTOR), badCalls: 5, rounds: 4, errorsIfShared: 3.7 },
} as const satisfies Record<string, Criterion>

type Fault = keyof typeof CRITERIA

/** One call, until what is noted of it. */
interface CallResult {
  readonly startMs: number
  readonly durationMs: number
}

/** Whether the first value has come, the caller has left before it, or is still waiting for it. */
export type Timing = 'answered' | 'cancelled' | 'silent'

/** How one provider compares with the others. */
export class Reputation {
  ejectedAs: Fault | undefined
  failing: Comparison | undefined
  slow: Comparison | undefined
  /** Its successes in a row, or if negative its failures, and when half of `STREAK_CALLS` had failed. */
  streak = 0
  streakMs = 0
  failedMs = 0
  ejectedMs = 0
  /** The time of its ejection or its last probe, and the number of calls until then. */
  probedMs = 0
  probedCalls = 0
  quickProbes = 0
  isProbing = false
  /** How long its last call took, at least. */
  lastMs = 0
  /** Since when it has counted as hanging. Infinity while it does not. */
  hangsSinceMs = Infinity
  /** How long its last abandoned call had waited. */
  abandonedAfterMs = 0
  /** When its last answer came, and how many later calls have been abandoned. */
  #answeredMs = -Infinity
  #abandonedCalls = 0

  /** Notes a call's first value, or its completion without one. */
  answered(nowMs: number): void {
    this.#answeredMs = nowMs
    this.#abandonedCalls = 0
    this.hangsSinceMs = Infinity
  }

  /** Notes that a caller has given up before any answer. */
  abandoned(startMs: number, nowMs: number): void {
    if (startMs < this.#answeredMs) return
    this.abandonedAfterMs = nowMs - startMs
    if (++this.#abandonedCalls === HANGING_CALLS) this.hangsSinceMs = nowMs
  }
}

/** The providers of one service, as one caller sees them. */
export class Outliers {
  readonly ejected = new Set<Reputation>()
  readonly #totals: Record<Fault, Sums> = { failing: new Sums(), slow: new Sums() }
  /** The mean of `scoreOf` at the providers that are not ejected. */
  #typical = 0
  #typicalCalls = 0
  #hasAnswers = false
  /** The start of the last call that has continued a streak of successes. */
  #healthyMs = -Infinity
  #calls = 0

  /** After how long a stream without a value is slow. Infinity until a call has been answered. */
  get silentMs(): number {
    return this.#hasAnswers ? SILENT_FACTOR * Math.exp(this.#typical) : Infinity
  }

  /**
   * Returns whether the next call should test an ejected provider.
   *
   * @param isOften whether time alone makes a probe due
   */
  isProbeDue(one: Reputation, nowMs: number, isOften: boolean): boolean {
    if (one.ejectedAs === undefined) return false
    if (one.quickProbes > 0 && !one.isProbing) return true
    const hasWaited = this.#calls - one.probedCalls >= PROBE_AFTER_CALLS
    if (!hasWaited && !isOften) return false
    return nowMs - one.probedMs >= (hasWaited ? PROBE_AFTER_MS : PROBE_AFTER_MS_MAX)
  }

  started(one: Reputation, nowMs: number, isProbe: boolean): void {
    this.#calls++
    if (!isProbe) return
    this.#awaitProbe(one, nowMs)
    one.isProbing = true
  }

  /** Notes a success or a failure. @param providers how many there are */
  counted(one: Reputation, result: CallResult, hasFailed: boolean, providers: number): void {
    if (one.ejectedAs === undefined) {
      this.#compare(one, 'failing', Number(hasFailed), hasFailed, result, providers - 1)
      return this.#followStreak(one, result, hasFailed, providers - 1)
    }
    // Older calls say nothing about the present.
    if (result.startMs < one.ejectedMs) return
    if (hasFailed) one.quickProbes = 0
    else if (one.ejectedAs === 'failing') this.restore(one)
  }

  /** Notes the time to a first value, or how long it has not come. */
  timed(one: Reputation, result: CallResult, timing: Timing, providers: number): void {
    const score = scoreOf(result.durationMs)
    one.lastMs = Math.max(result.durationMs, timing === 'answered' ? 0 : one.lastMs)
    if (one.ejectedAs !== undefined) return this.#judgeSpeed(one, result, timing)
    const isSlow = score - this.#typical > CRITERIA.slow.excess / 3
    // A cancelled call would have taken at least as long.
    if (timing === 'cancelled' && !isSlow) return
    this.#compare(one, 'slow', score, isSlow, result, Math.floor(providers / 2))
    this.#hasAnswers ||= timing === 'answered'
    // The duration of a silent stream is derived from the typical one, and would inflate it.
    if (timing !== 'silent') this.#addTypical(score)
  }

  /** Notes the first value of a stream that has counted as silent. */
  answeredLate(durationMs: number): void {
    this.#addTypical(scoreOf(durationMs))
  }

  restore(one: Reputation): void {
    this.ejected.delete(one)
    one.ejectedAs = undefined
  }

  #compare(
    one: Reputation,
    fault: Fault,
    value: number,
    isBad: boolean,
    result: CallResult,
    ejectedMax: number,
  ): void {
    const totals = this.#totals[fault]
    if (isBad) one[fault] ??= new Comparison(totals, CRITERIA[fault])
    totals.add(value)
    const verdict = one[fault]?.add(value, isBad, result)
    if (verdict === undefined) return
    one[fault] = undefined
    if (verdict === 'outlier') this.#eject(one, fault, result, ejectedMax)
  }

  /** Providers that break together hide each other in a comparison with all the others. */
  #followStreak(one: Reputation, result: CallResult, hasFailed: boolean, ejectedMax: number): void {
    // Calls that were open together, and failed together, are one failure.
    if (hasFailed && one.streak < 0 && result.startMs < one.failedMs) return
    one.streak = hasFailed ? Math.min(one.streak, 0) - 1 : Math.max(one.streak, 0) + 1
    if (hasFailed) one.failedMs = result.startMs + result.durationMs
    if (one.streak >= STREAK_CALLS) this.#healthyMs = Math.max(this.#healthyMs, result.startMs)
    if (one.streak === -STREAK_CALLS / 2) one.streakMs = one.failedMs
    const isAlone = one.streak <= -STREAK_CALLS && this.#healthyMs > one.streakMs
    if (isAlone && one.ejectedAs === undefined) this.#eject(one, 'failing', result, ejectedMax)
  }

  #eject(one: Reputation, fault: Fault, result: CallResult, ejectedMax: number): void {
    if (this.ejected.size >= ejectedMax) return
    this.ejected.add(one)
    one.ejectedAs = fault
    one.failing = one.slow = undefined
    one.quickProbes = one.streak = 0
    one.isProbing = false
    one.ejectedMs = result.startMs + result.durationMs
    this.#awaitProbe(one, one.ejectedMs)
  }

  #addTypical(score: number): void {
    this.#typical += (score - this.#typical) / Math.min(++this.#typicalCalls, TYPICAL_CALLS)
  }

  #judgeSpeed(one: Reputation, { startMs, durationMs }: CallResult, timing: Timing): void {
    if (one.ejectedAs !== 'slow' || startMs < one.ejectedMs) return
    one.isProbing = false
    const isQuick = scoreOf(durationMs) - this.#typical < 0.75 * CRITERIA.slow.excess
    if (!isQuick) one.quickProbes = 0
    else if (timing === 'answered' && ++one.quickProbes >= QUICK_PROBES_MIN) this.restore(one)
  }

  #awaitProbe(one: Reputation, nowMs: number): void {
    one.probedMs = nowMs
    one.probedCalls = this.#calls
  }
}

/** Durations compare by ratio, but a fraction of a millisecond makes nobody slow. */
function scoreOf(durationMs: number): number {
  return Math.log(durationMs + 0.5)
}

class Sums {
  count = 0
  sum = 0
  squares = 0

  add(value: number): void {
    this.count++
    this.sum += value
    this.squares += value * value
  }
}

/**
 * Compares a provider with all others, from its first bad call on. It looks at the same period on
 * both sides, so that errors and delays which they all have make no difference.
 */
class Comparison {
  readonly #totals: Sums
  readonly #before: Pick<Sums, 'count' | 'sum' | 'squares'>
  readonly #criterion: Criterion
  readonly #own = new Sums()
  #badCalls = 0
  #rounds = 0
  #roundEndMs = -Infinity

  constructor(totals: Sums, criterion: Criterion) {
    this.#totals = totals
    this.#before = { count: totals.count, sum: totals.sum, squares: totals.squares }
    this.#criterion = criterion
  }

  /** Adds a call that the totals have already. @returns undefined while it is undecided */
  add(value: number, isBad: boolean, result: CallResult): 'outlier' | 'alike' | undefined {
    const [own, totals, before, criterion] = [
      this.#own,
      this.#totals,
      this.#before,
      this.#criterion,
    ]
    own.add(value)
    if (isBad) this.#badCalls++
    if (isBad && result.startMs >= this.#roundEndMs) {
      this.#rounds++
      this.#roundEndMs = result.startMs + result.durationMs
    }
    const [count, sum] = [totals.count - before.count, totals.sum - before.sum]
    const others = count - own.count
    if (others === 0) return undefined
    const excess = own.sum / own.count - (sum - own.sum) / others
    if (excess < criterion.excess / 2) return 'alike'
    // The variance of that difference, if calls were dealt to the providers at random.
    const variance = (totals.squares - before.squares - (sum * sum) / count) / (count - 1)
    const error = Math.sqrt(variance * (1 / own.count + 1 / others))
    const errors = sum > own.sum ? criterion.errorsIfShared : STANDARD_ERRORS_MIN
    const isClear = excess >= Math.max(criterion.excess, errors * error)
    if (isClear) {
      const isLasting = this.#badCalls >= criterion.badCalls && this.#rounds >= criterion.rounds
      return isLasting ? 'outlier' : undefined
    }
    return Math.min(own.count, others) >= COMPARED_CALLS_MAX ? 'alike' : undefined
  }
}
