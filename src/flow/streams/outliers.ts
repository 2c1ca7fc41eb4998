/**
 * Finds the providers of a service that fail or are slow while the others are not, and keeps calls
 * from them until they have recovered. The model is the outlier detection of Envoy.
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
const SLOW_FACTOR = 3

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

/** The result of one call. */
export interface CallResult {
  readonly startMs: number
  /** Until the first value, or the end if there was none. */
  readonly durationMs: number
  /** `cancelled`: the caller has left before any answer. */
  readonly outcome: 'done' | 'failed' | 'cancelled'
}

/** How one provider compares with the others. */
export class Reputation {
  ejectedAs: Fault | undefined
  failing: Comparison | undefined
  slow: Comparison | undefined
  /** The time of its ejection or its last probe, and the number of calls until then. */
  probedMs = 0
  probedCalls = 0
  quickProbes = 0
  isProbing = false
}

/** The providers of one service, as one caller sees them. */
export class Outliers {
  readonly ejected = new Set<Reputation>()
  readonly #totals: Record<Fault, Sums> = { failing: new Sums(), slow: new Sums() }
  /** The mean of `scoreOf` at the providers that are not ejected. */
  #typical = 0
  #calls = 0

  /** Returns whether the next call should test an ejected provider. */
  isProbeDue(one: Reputation, nowMs: number): boolean {
    if (one.ejectedAs === undefined) return false
    if (one.quickProbes > 0 && !one.isProbing) return true
    const hasWaited = this.#calls - one.probedCalls >= PROBE_AFTER_CALLS
    return nowMs - one.probedMs >= (hasWaited ? PROBE_AFTER_MS : PROBE_AFTER_MS_MAX)
  }

  started(one: Reputation, nowMs: number): void {
    this.#calls++
    if (!this.isProbeDue(one, nowMs)) return
    // Its last probe is a stream that is still open, and so has not failed.
    if (one.ejectedAs === 'failing' && one.isProbing) return this.restore(one)
    this.#awaitProbe(one, nowMs)
    one.isProbing = true
  }

  /** @param providers how many there are */
  ended(one: Reputation, result: CallResult, providers: number): void {
    if (one.ejectedAs !== undefined) return this.#judgeProbe(one, result)
    const { outcome, durationMs } = result
    const score = scoreOf(durationMs)
    const isSlow = score - this.#typical > CRITERIA.slow.excess / 3
    if (outcome !== 'cancelled') {
      const hasFailed = outcome === 'failed'
      this.#compare(one, 'failing', hasFailed ? 1 : 0, hasFailed, result, providers - 1)
    }
    // A cancelled call would have taken at least as long.
    if (outcome === 'failed' || (outcome === 'cancelled' && !isSlow)) return
    this.#compare(one, 'slow', score, isSlow, result, Math.floor(providers / 2))
    this.#typical += (score - this.#typical) / Math.min(this.#totals.slow.count, TYPICAL_CALLS)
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
    if (verdict === 'alike' || this.ejected.size >= ejectedMax) return
    this.ejected.add(one)
    one.ejectedAs = fault
    one.failing = one.slow = undefined
    one.quickProbes = 0
    one.isProbing = false
    this.#awaitProbe(one, result.startMs + result.durationMs)
  }

  #judgeProbe(one: Reputation, { startMs, durationMs, outcome }: CallResult): void {
    // Older calls say nothing about the present.
    if (startMs < one.probedMs) return
    one.isProbing = false
    const isQuick = scoreOf(durationMs) - this.#typical < 0.75 * CRITERIA.slow.excess
    const isGood = outcome === 'done' && (one.ejectedAs === 'failing' || isQuick)
    if (isGood) one.quickProbes++
    else if (!isQuick) one.quickProbes = 0
    if (one.quickProbes >= (one.ejectedAs === 'failing' ? 1 : QUICK_PROBES_MIN)) this.restore(one)
    else if (outcome === 'failed') one.quickProbes = 0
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
