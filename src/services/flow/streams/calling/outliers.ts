/**
 * Detects providers that fail or are slow while the others are not, and ejects them (routes calls
 * elsewhere) until they recover. Modelled on Envoy's outlier detection.
 *
 * At least one provider always remains, and at most half are ejected for being slow.
 */

/** An ejected provider gets a probe call after this delay and `PROBE_AFTER_CALLS` other calls. */
const PROBE_AFTER_MS = 1_000
const PROBE_AFTER_CALLS = 24
/** The delay before a probe call if traffic is too low to reach `PROBE_AFTER_CALLS`. */
const PROBE_AFTER_MS_MAX = 9_000
/** The fast probe calls needed to restore a slow provider. A single one could be luck. */
const QUICK_PROBES_MIN = 3
/** The significance threshold, in standard errors. Chance exceeds it once in 10,000 comparisons. */
const STANDARD_ERRORS_MIN = 3.7
/** A comparison restarts if it is still undecided after this many calls on each side. */
const COMPARED_CALLS_MAX = 64
/** The approximate number of calls in the moving average of the typical latency. */
const TYPICAL_CALLS = 16
/**
 * The streak length that identifies a broken provider. If all providers fail equally often, it is
 * rare for one to fail this many calls in a row while another fails none.
 */
const STREAK_CALLS = 8
const SLOW_FACTOR = 3
/**
 * A stream without a first value is classed as silent after this multiple of the typical latency.
 * The factor is well above `SLOW_FACTOR`, because that time is then recorded as the stream's
 * latency.
 */
const SILENT_FACTOR = 10
/**
 * A provider counts as hanging once callers have given up on this many calls in a row. An ejection
 * takes the same number of bad calls.
 */
const HANGING_CALLS = 5

/** The thresholds that make a provider an outlier, for either failures or latency. */
interface Criterion {
  /** How far the provider's mean must exceed the mean of the others. */
  readonly excess: number
  /**
   * The failed or slow calls needed for an ejection. At least `rounds` of them must have run one
   * after another, because a single pause hits many concurrent calls.
   */
  readonly badCalls: number
  readonly rounds: number
  /**
   * The significance threshold, in standard errors, if the other providers' mean is above zero too.
   */
  readonly errorsIfShared: number
}

const CRITERIA = {
  failing: { excess: 0.3, badCalls: 5, rounds: 2, errorsIfShared: 4.5 },
  slow: { excess: Math.log(SLOW_FACTOR), badCalls: 5, rounds: 4, errorsIfShared: 3.7 },
} as const satisfies Record<string, Criterion>

type Fault = keyof typeof CRITERIA

/** When a call started, and how long it ran until its result was recorded. */
interface CallResult {
  readonly startMs: number
  readonly durationMs: number
}

/**
 * How a call's timing ended: the first value arrived, the caller cancelled, or it is still waiting.
 */
export type Timing = 'answered' | 'cancelled' | 'silent'

/** How one provider compares with the others. */
export class Reputation {
  ejectedAs: Fault | undefined
  failing: Comparison | undefined
  slow: Comparison | undefined
  /**
   * The number of consecutive successes, or failures if negative. `streakMs` is when the failures
   * reached half of `STREAK_CALLS`.
   */
  streak = 0
  streakMs = 0
  failedMs = 0
  ejectedMs = 0
  /**
   * When the provider was last ejected or probed. `probedCalls` is the service's call count at that
   * time.
   */
  probedMs = 0
  probedCalls = 0
  quickProbes = 0
  isProbing = false
  /** A lower bound on the latency of the provider's last call. */
  lastMs = 0
  /** When the provider began to hang. Infinity while it is not hanging. */
  hangsSinceMs = Infinity
  /** How long the last abandoned call waited before its caller gave up. */
  abandonedAfterMs = 0
  /**
   * When the provider last answered. `#abandonedCalls` counts the later calls that were abandoned.
   */
  #answeredMs = -Infinity
  #abandonedCalls = 0

  /** Records a call's first value, or its completion without a value. */
  answered(nowMs: number): void {
    this.#answeredMs = nowMs
    this.#abandonedCalls = 0
    this.hangsSinceMs = Infinity
  }

  /** Records that a caller gave up before any answer. */
  abandoned(startMs: number, nowMs: number): void {
    if (startMs < this.#answeredMs) return
    this.abandonedAfterMs = nowMs - startMs
    if (++this.#abandonedCalls === HANGING_CALLS) this.hangsSinceMs = nowMs
  }
}

/** Outlier detection for the providers of one service, based on this node's calls. */
export class Outliers {
  readonly ejected = new Set<Reputation>()
  readonly #totals: Record<Fault, Sums> = { failing: new Sums(), slow: new Sums() }
  /** The moving average of `scoreOf` (log latency) across the providers that are not ejected. */
  #typical = 0
  #typicalCalls = 0
  #hasAnswers = false
  /**
   * The start time of the latest call that extended a long streak of successes, at any provider.
   */
  #healthyMs = -Infinity
  #calls = 0

  /**
   * How long a stream may go without a first value before it is slow. Infinity until any call is
   * answered.
   */
  get silentMs(): number {
    return this.#hasAnswers ? SILENT_FACTOR * Math.exp(this.#typical) : Infinity
  }

  /**
   * Returns whether the next call should probe an ejected provider.
   *
   * @param isOften whether elapsed time alone makes a probe due, even after few calls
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

  /** Records a call's success or failure. @param providers the number of providers */
  counted(one: Reputation, result: CallResult, hasFailed: boolean, providers: number): void {
    if (one.ejectedAs === undefined) {
      this.#compare(one, 'failing', Number(hasFailed), hasFailed, result, providers - 1)
      return this.#followStreak(one, result, hasFailed, providers - 1)
    }
    // Ignore calls that started before the ejection: they cannot show a recovery.
    if (result.startMs < one.ejectedMs) return
    if (hasFailed) one.quickProbes = 0
    else if (one.ejectedAs === 'failing') this.restore(one)
  }

  /** Records a call's time to its first value, or how long it has waited without one. */
  timed(one: Reputation, result: CallResult, timing: Timing, providers: number): void {
    const score = scoreOf(result.durationMs)
    one.lastMs = Math.max(result.durationMs, timing === 'answered' ? 0 : one.lastMs)
    if (one.ejectedAs !== undefined) return this.#judgeSpeed(one, result, timing)
    const isSlow = score - this.#typical > CRITERIA.slow.excess / 3
    // A cancelled call's duration is only a lower bound, so ignore it unless it is already slow.
    if (timing === 'cancelled' && !isSlow) return
    this.#compare(one, 'slow', score, isSlow, result, Math.floor(providers / 2))
    this.#hasAnswers ||= timing === 'answered'
    // Exclude a stream that has not answered: its recorded duration is a multiple of the average,
    // and would inflate it.
    if (timing !== 'silent') this.#addTypical(score)
  }

  /** Records the real latency of a stream that was already classed as silent. */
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

  /**
   * Ejects a provider after a streak of failures, if another is healthy. A comparison would miss
   * providers that break together, because they mask each other.
   */
  #followStreak(one: Reputation, result: CallResult, hasFailed: boolean, ejectedMax: number): void {
    // Count concurrent calls that fail together as one failure.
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

/**
 * Returns the log of a duration, to compare by ratio. The offset damps sub-millisecond differences.
 */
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
 * Compares a provider with all others, starting at its first bad call. Both sides cover the same
 * period, so errors and delays that affect all providers cancel out.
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

  /**
   * Adds a call that is already included in `totals`.
   * @returns the verdict, or undefined if undecided
   */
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
    // Estimate the standard error of `excess`, assuming that calls were assigned to providers at
    // random.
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
