/** Shrinks a failure: finds a plan that fails the same check and is easier to read (see `cost`). */
import {
  type AnnotatedEvent,
  type CausalHistory,
  annotate,
  causalHistoryOf,
} from '../run/causal-history.ts'
import { type PlanOutcome, type PlanRun, type PlanRunOptions, planRun } from '../run/run-plan.ts'
import type { Runs } from '../shared/runs.ts'
import type { Scenario } from '../scenario.ts'
import type { Violation } from '../../simulation/world.ts'
import { ddmin } from './ddmin.ts'
import { seedsLike } from '../targeting/turnover-tactics.ts'
import { generateCalmPlan, generateSmallPlan, minPeersOf } from '../run/generate-plan.ts'
import {
  FAULT_CATEGORIES,
  truncateAtViolation,
  compressTime,
  earlierRounds,
  fewerPeers,
  hasEnvelopeFaults,
  plainerEnvelopeFaults,
  planEventsOf,
  timeOf,
  roundTimes,
  simplifyFaults,
  withPlanEvents,
} from './smaller-plans.ts'
import { isFair, withoutLateCommands } from './fair-plans.ts'
import { type Plan, renderPlan } from '../shared/plan.ts'
import { mutatePlan } from './mutate-plan.ts'
import { scheduleOf } from '../schedule/schedule.ts'
import { allowsSchedules, isReaction, shrinkSchedule } from './shrink-schedule.ts'
import { defined } from '../../../common/base/defined.ts'
import { seededRandom } from '../../../common/base/seeded-random.ts'
import { describeThrown } from '../../simulation/time/call-site.ts'

/** How much work to spend on shrinking. More runs take longer, but produce a smaller failure. */
export interface ShrinkOptions {
  /**
   * Maximum number of runs of the search for a smaller plan. The final cleanup gets the same number
   * of further runs, but at most 500. With `schedule`, that stage gets as many as the cleanup.
   * Default: 2,000.
   */
  readonly runs?: number | undefined
  /** How many other seeds to try with a reduced plan. Default: 40. */
  readonly seeds?: number | undefined
  /** How many small plans to generate as alternative starting points. Default: 200. */
  readonly small?: number | undefined
  /**
   * Maximum real time, after which the smallest failure so far is returned. The result then depends
   * on the speed of the machine. Default: no limit.
   */
  readonly seconds?: number | undefined
  /**
   * Whether to shrink a failure of over 60 events further, by adding early timers and drops. It has
   * no effect unless `timingFaults` and `envelopeFaults` allow those. If a check limits a rate or
   * counts retries, the resulting plan can fail a correct program too. Default: false.
   */
  readonly schedule?: boolean | undefined
}

/** Gives the shrinker the real time, and receives its progress. */
export interface ShrinkProgress {
  nowMs(): number
  /** Called for each run with the size of the smallest failure. Shrinking awaits the result. */
  shrinking(runs: number, events: number): Promise<unknown> | undefined
}

/** A shrunk failure. */
export interface ShrinkResult {
  readonly plan: Plan
  readonly violation: Violation
  readonly run: PlanOutcome
  readonly history: CausalHistory
  /** Number of runs that shrinking took. */
  readonly runs: number
  /** Whether the `seconds` limit ended a shrinking stage early. */
  readonly isOutOfTime: boolean
  /**
   * The limit that ended a stage early, such as `runs: 2000`. Set only if the failure still has too
   * many events to fit on a screen.
   */
  readonly spentBudget?: string | undefined
  /** The error that has ended shrinking early. */
  readonly error?: string
}

/** Shrinks a plan under which a check fails, always to a violation of the same check. */
export function shrink(
  scenario: Scenario,
  plan: Plan,
  violation: Violation,
  options: ShrinkOptions = {},
  progress: ShrinkProgress = { nowMs: () => 0, shrinking: () => undefined },
): Runs<ShrinkResult> {
  const shrinker = new Shrinker(scenario, violation, options, progress)
  return shrinker.shrink(plan)
}

/**
 * Maximum number of failing plans to shrink. The smallest start does not always give the smallest
 * result.
 */
const STARTS_MAX = 3
/**
 * No further plan is shrunk after this many runs, because the others are larger, and would take
 * even longer.
 */
const FURTHER_STARTS_RUNS = 200
/** The random search ends after this many steps without improvement. */
const IDLE_STEPS_MAX = 100
/**
 * Maximum number of extra runs for the final cleanup and for finding the outputs that matter.
 * Schedule shrinking gets as many again.
 */
const POLISH_RUNS_MAX = 500
/** With at most this many faults, removing them singly is as quick as removing them by category. */
const FEW_FAULTS = 8
/** The deadline of each shrinking stage, as a fraction of `seconds`. */
const STAGE_ENDS = { patterns: 0.1, starts: 0.25, search: 0.8, polish: 0.92, outputs: 1 }
/** Maximum number of events in a diagram that fits on one screen. */
const READABLE_EVENTS = 60
/**
 * The fraction of `seconds` after which a failure with over twice `READABLE_EVENTS` events moves on
 * to schedule shrinking.
 */
const SCHEDULE_START = 0.35

/** A run that violates the check, and its causal history. */
interface FailingRun {
  readonly run: PlanOutcome
  readonly violation: Violation
  readonly annotatedEvents: readonly AnnotatedEvent[]
  readonly history: CausalHistory
  /** The whole trace up to the violation. */
  readonly fullHistory: CausalHistory
}

class Shrinker {
  readonly #scenario: Scenario
  readonly #identity: string
  readonly #seeds: number
  readonly #smallPlans: number
  readonly #budget: number
  readonly #wantsSchedule: boolean
  #runsLeft: number
  #runs = 0
  readonly #progress: ShrinkProgress
  readonly #startMs: number
  readonly #seconds: number
  /** The deadline of the current stage, as a fraction of `seconds`. */
  #endPart = Infinity
  #isOutOfTime = false
  #isOutOfRuns = false
  /**
   * Whether schedule shrinking is still to come. That stage runs only if the failure keeps over
   * `READABLE_EVENTS` events.
   */
  #awaitsSchedule = false
  #fewestEvents = Infinity
  /** The failure with the lowest `cost` so far. It is the result if shrinking throws. */
  #cheapest: FailingRun | undefined
  readonly #cache = new Map<string, FailingRun | undefined>()
  /**
   * The patterns (JSON with all numbers zeroed) of the outputs that the violation needs. Undefined
   * until determined.
   */
  #patterns: ReadonlySet<string> | undefined
  /**
   * The original run, if the checks may depend on liveness or the final state. `isFair` compares
   * shrunk runs with it.
   */
  #original: PlanOutcome | undefined
  /**
   * Minimum number of commands to keep. Set if a liveness or final-state check also fails with no
   * commands or faults, and so may expect them all.
   */
  #commandCount: number | undefined

  constructor(
    scenario: Scenario,
    violation: Violation,
    options: ShrinkOptions,
    progress: ShrinkProgress,
  ) {
    const { runs = 2_000, seeds = 40, small = 200, seconds = Infinity } = options
    this.#progress = progress
    this.#startMs = progress.nowMs()
    this.#seconds = seconds
    this.#scenario = scenario
    this.#identity = identityOf(violation)
    this.#smallPlans = small
    this.#seeds = seeds
    this.#budget = runs
    this.#wantsSchedule = options.schedule === true
    // Always allow the first run, even with a budget of 0.
    this.#runsLeft = Math.max(1, runs)
  }

  *shrink(plan: Plan): Runs<ShrinkResult> {
    const original = yield* this.#run(plan)
    if (original === undefined)
      throw new Error('cannot shrink a plan that does not make the check fail')
    try {
      return yield* this.#shrinkFrom(original, plan)
    } catch (error) {
      return {
        ...this.#resultOf(this.#cheapest ?? original, new Set()),
        spentBudget: undefined,
        error: describeThrown(error),
      }
    }
  }

  *#shrinkFrom(found: FailingRun, foundPlan: Plan): Runs<ShrinkResult> {
    const isEventual = found.run.awaitedSinceMs !== undefined
    const original = yield* this.#healedEarly(found, foundPlan)
    const plan = isEventual ? original.run.plan : foundPlan
    // If the check may depend on liveness or the final state, `isFair` compares each candidate with
    // this run. Clear the cache, because its results were not compared.
    if (this.#scenario.async === true || original.run.isComplete || isEventual) {
      const isFinal = isEventual || original.violation.atMs >= (plan.healedMs ?? Infinity)
      if (isFinal && (yield* this.#run({ ...plan, faults: [], commands: [] })) !== undefined)
        this.#commandCount = plan.commands.length
      this.#original = { ...original.run, plan }
      this.#cache.clear()
      this.#cheapest = original
    }
    // Skip schedule shrinking if the checks may depend on liveness or the final state: its new
    // faults could fail a correct program.
    this.#awaitsSchedule =
      this.#wantsSchedule &&
      this.#original === undefined &&
      allowsSchedules(this.#scenario) &&
      isReaction(found.run.plan, found.annotatedEvents)
    this.#endBy(STAGE_ENDS.patterns)
    this.#patterns = yield* this.#neededPatterns(original)
    this.#endBy(STAGE_ENDS.starts)
    // For an `eventually`, rerun the original plan, because `#patterns` has changed its cost.
    // Otherwise smaller plans might never beat it.
    const first = isEventual ? yield* this.#run(plan) : undefined
    const starts = yield* this.#starts(first ?? original)
    this.#endBy(STAGE_ENDS.search)
    const lastStartRun = this.#runs + FURTHER_STARTS_RUNS
    let best: FailingRun | undefined
    for (const start of starts) {
      const candidate = yield* this.#minimize(start)
      if (best === undefined || cost(candidate) < cost(best)) best = candidate
      if (this.#runs > lastStartRun) break
    }
    // Mutate only the best plan, because most mutations bring nothing.
    const mutated = yield* this.#mutateRandomly(best as FailingRun)
    this.#endBy(STAGE_ENDS.polish)
    const polished = yield* this.#polish(mutated)
    const result = yield* this.#finish(polished)
    if (!this.#awaitsSchedule || eventsOf(result) <= READABLE_EVENTS) return result
    const smaller = yield* this.#finish(yield* this.#smallerSchedule(polished, foundPlan))
    return eventsOf(smaller) < eventsOf(result) ? smaller : { ...result, runs: this.#runs }
  }

  /**
   * Builds the result. Its causal history is traced back from the outputs that the violation needs.
   */
  *#finish(smallest: FailingRun): Runs<ShrinkResult> {
    const best = yield* this.#withoutEarlyCommands(smallest)
    this.#endBy(STAGE_ENDS.outputs)
    return this.#resultOf(best, yield* this.#neededOutputs(best))
  }

  /**
   * Removes the commands that came before their process had subscribed, even if the budget is
   * spent. `replay` would reject the plan for them once the bug is fixed.
   */
  *#withoutEarlyCommands(best: FailingRun): Runs<FailingRun> {
    const { plan, earlyCommands } = best.run
    const commands = plan.commands.filter(
      ({ atMs, pid }) => !earlyCommands.some((early) => early.atMs === atMs && early.pid === pid),
    )
    if (commands.length === plan.commands.length) return best
    this.#endBy(Infinity)
    this.#runsLeft = Math.max(1, this.#runsLeft)
    return (yield* this.#run({ ...plan, commands })) ?? best
  }

  /** Shrinks the schedule of a failure, within the fault period of the original plan. */
  *#smallerSchedule(long: FailingRun, { healedMs, untilMs }: Plan): Runs<FailingRun> {
    const { seed, peers, delay, drift } = long.run.plan
    const emptyPlan = {
      seed,
      peers,
      ...defined({ delay, drift, healedMs }),
      untilMs,
      faults: [],
      commands: [],
    }
    this.#awaitsSchedule = false
    this.#cheapest = long
    this.#runsLeft += Math.min(POLISH_RUNS_MAX, this.#budget)
    // Reserve a quarter of the runs, and the last part of the time, to minimize the resulting plan.
    const reserve = this.#runsLeft >> 2
    this.#runsLeft -= reserve
    this.#endBy(STAGE_ENDS.search)
    yield* shrinkSchedule(
      this.#scenario,
      emptyPlan,
      scheduleOf(long.run.plan, long.annotatedEvents),
      {
        isSpent: () => this.#isSpent,
        attempt: (plan, options) => this.#attempt(plan, options),
        offer: (plan) => this.#run(plan),
      },
    )
    this.#runsLeft += reserve
    this.#endBy(STAGE_ENDS.polish)
    yield* this.#minimize(this.#cheapest)
    return this.#cheapest
  }

  *#attempt(plan: Plan, options: PlanRunOptions): Runs<PlanRun | undefined> {
    yield* this.#countRun()
    const run = yield* this.#tryRun(plan, options)
    return run !== undefined && this.#isSameFailure(run) ? run : undefined
  }

  /**
   * If an `eventually` began during the fault period, bisects for an early `healedMs` with which it
   * still fails. Otherwise, removing the end of a fault would make it last until the deadline, and
   * fail a fixed program too.
   */
  *#healedEarly(found: FailingRun, plan: Plan): Runs<FailingRun> {
    if ((found.run.awaitedSinceMs ?? Infinity) >= (plan.healedMs ?? 0)) return found
    let best = found
    let tooEarlyMs = -1
    let failingMs = Math.ceil(Math.min(found.violation.atMs, plan.healedMs ?? 0))
    while (failingMs - tooEarlyMs > 1) {
      const healedMs = Math.floor((tooEarlyMs + failingMs) / 2)
      const faults = plan.faults.filter(({ atMs }) => atMs < healedMs)
      const failing = yield* this.#run({ ...plan, healedMs, faults })
      if (failing?.violation.atMs === found.violation.atMs) [best, failingMs] = [failing, healedMs]
      else tooEarlyMs = healedMs
    }
    return best
  }

  #resultOf(
    { run, violation, annotatedEvents }: FailingRun,
    roots: ReadonlySet<string>,
  ): ShrinkResult {
    const isRoot = ({ outputName }: AnnotatedEvent): boolean =>
      outputName !== undefined && roots.has(outputName)
    const history = causalHistoryOf(annotatedEvents, isRoot, violation.atMs)
    const isBudgetSpent =
      (this.#isOutOfTime || this.#isOutOfRuns) && eventsOf({ run, history }) > READABLE_EVENTS
    const budget = this.#isOutOfTime ? `seconds: ${this.#seconds}` : `runs: ${this.#budget}`
    return {
      plan: run.plan,
      violation,
      run,
      history,
      runs: this.#runs,
      isOutOfTime: this.#isOutOfTime,
      spentBudget: isBudgetSpent ? budget : undefined,
    }
  }

  #endBy(part: number): void {
    this.#endPart = part
  }

  /** Whether the current stage is out of runs or time. */
  get #isSpent(): boolean {
    this.#isOutOfRuns ||= this.#runsLeft <= 0
    if (this.#runsLeft <= 0) return true
    const isLong = this.#awaitsSchedule && this.#fewestEvents > 2 * READABLE_EVENTS
    const part = Math.min(this.#endPart, isLong ? SCHEDULE_START : Infinity)
    const isLate = this.#progress.nowMs() >= this.#startMs + part * (this.#seconds * 1_000)
    this.#isOutOfTime ||= isLate
    return isLate
  }

  *#countRun(): Runs<void> {
    this.#runsLeft--
    const pause = this.#progress.shrinking(++this.#runs, this.#fewestEvents)
    if (pause !== undefined) yield pause
  }

  /** Applies each reduction until none helps. */
  *#minimize(start: FailingRun): Runs<FailingRun> {
    let best = yield* this.#fewerEvents(yield* this.#fewerCategories(start))
    for (let improved = true; improved && !this.#isSpent;) {
      const previous = best
      best = yield* this.#fewerPeers(best)
      best = yield* this.#improve(best, compressTime)
      best = yield* this.#improve(best, (plan, { trace }) => earlierRounds(plan, trace))
      best = yield* this.#otherSeed(best)
      best = yield* this.#fewerEvents(best)
      best = yield* this.#improve(best, simplifyFaults)
      improved = cost(best) < cost(previous)
    }
    return best
  }

  /**
   * Random search: mutates the plan, and accepts every failing mutation whose `cost` is no higher.
   */
  *#mutateRandomly(start: FailingRun): Runs<FailingRun> {
    const random = seededRandom(start.run.plan.seed)
    const minPeers = minPeersOf(this.#scenario)
    let best = start
    for (let steps = 0; !this.#isSpent && steps < IDLE_STEPS_MAX; steps++) {
      const failing = yield* this.#run(mutatePlan(random, best.run.plan, minPeers))
      if (failing === undefined || cost(failing) > cost(best)) continue
      if (cost(failing) < cost(best)) steps = 0
      best = failing
    }
    return best
  }

  /** Final cleanup: removes unneeded events, simplifies faults, and rounds the times. */
  *#polish(best: FailingRun): Runs<FailingRun> {
    this.#runsLeft += Math.min(POLISH_RUNS_MAX, this.#budget)
    const plainer = yield* this.#improve(yield* this.#fewerEvents(best), plainerEnvelopeFaults)
    const rounded = yield* this.#improve(yield* this.#improve(plainer, compressTime), roundTimes)
    // Remove events again, because rounding can put two isolations at the same time, making one
    // redundant.
    return rounded.run.plan.faults.some(({ fault }) => fault.type === 'isolate')
      ? yield* this.#fewerEvents(rounded)
      : rounded
  }

  /** Runs a plan. Returns undefined if the check does not fail, or the budget is spent. */
  *#run(plan: Plan, hidden?: ReadonlySet<string>): Runs<FailingRun | undefined> {
    const key = hidden === undefined ? renderPlan(plan) : undefined
    if (key !== undefined && this.#cache.has(key)) return this.#cache.get(key)
    if (this.#isSpent) return undefined
    yield* this.#countRun()
    const run = yield* this.#tryRun(plan, {
      keepTrace: true,
      ...(hidden && { hiddenOutputs: hidden }),
    })
    const violation = run?.violation
    let failing: FailingRun | undefined
    if (run !== undefined && violation !== undefined && this.#isSameFailure(run)) {
      const annotatedEvents = annotate(run.trace)
      const patterns = this.#patterns
      const isRoot = ({ pattern }: AnnotatedEvent): boolean =>
        pattern !== undefined && patterns?.has(pattern) !== false
      const history = causalHistoryOf(annotatedEvents, isRoot)
      // Without roots, the causal history is the whole trace.
      const fullHistory = causalHistoryOf(annotatedEvents, () => false)
      failing = {
        run: { ...run, plan: truncateAtViolation(plan, violation, this.#scenario.async) },
        violation,
        annotatedEvents,
        history,
        fullHistory,
      }
      if (hidden === undefined) this.#fewestEvents = Math.min(this.#fewestEvents, eventsOf(failing))
      if (hidden === undefined && cost(failing) <= cost(this.#cheapest ?? failing))
        this.#cheapest = failing
    }
    if (key !== undefined) this.#cache.set(key, failing)
    return failing
  }

  #isSameFailure(run: PlanOutcome): boolean {
    if (run.violation === undefined || identityOf(run.violation) !== this.#identity) return false
    if (run.plan.commands.length < (this.#commandCount ?? 0)) return false
    return this.#original === undefined || isFair(run, this.#original)
  }

  /**
   * Runs a plan with targeted fault injection. If the run has the same failure, reruns the
   * resulting plan.
   */
  *#runTargeted(plan: Plan): Runs<FailingRun | undefined> {
    if (this.#isSpent) return undefined
    const run = yield* this.#tryRun(plan, { targetedFaults: [] })
    if (run !== undefined && this.#isSameFailure(run)) return yield* this.#run(run.plan)
    yield* this.#countRun()
    return undefined
  }

  /**
   * Runs a plan, or returns undefined if that throws. A check may throw for a smaller plan or
   * hidden outputs.
   */
  *#tryRun(plan: Plan, options: PlanRunOptions): Runs<PlanOutcome | undefined> {
    try {
      return yield* planRun(this.#scenario, plan, options)
    } catch {
      return undefined
    }
  }

  /**
   * Returns the failures with the lowest `cost`, to start shrinking from. Tries newly generated
   * small plans too, which often fail.
   */
  *#starts(original: FailingRun): Runs<readonly FailingRun[]> {
    const starts = [original]
    const { faults, healedMs, seed: failedSeed } = original.run.plan
    const like = faults.some(({ fault }) => fault.type === 'isolate')
      ? seedsLike(this.#scenario, failedSeed)
      : undefined
    const endsAtHeal = healedMs === undefined
    for (let seed = 1; seed <= this.#smallPlans; seed++) {
      const small =
        like !== undefined && seed % 4 !== 0
          ? generateCalmPlan(this.#scenario, like.next().value, endsAtHeal)
          : generateSmallPlan(this.#scenario, seed)
      const plan = this.#original ? withoutLateCommands(small, this.#original.plan) : small
      const failing = yield* this.#runTargeted(plan)
      if (failing !== undefined) starts.push(failing)
    }
    return starts.toSorted((a, b) => cost(a) - cost(b)).slice(0, STARTS_MAX)
  }

  /**
   * Removes whole categories of faults at once, because a seed may have hundreds of irrelevant
   * duplicates.
   */
  *#fewerCategories(start: FailingRun): Runs<FailingRun> {
    let best = start
    for (const categoryOf of start.run.plan.faults.length > FEW_FAULTS ? FAULT_CATEGORIES : []) {
      for (const category of new Set(best.run.plan.faults.map(categoryOf))) {
        const { plan } = best.run
        const faults = plan.faults.filter((one) => categoryOf(one) !== category)
        best = (yield* this.#run({ ...plan, faults })) ?? best
      }
    }
    return best
  }

  *#fewerEvents(best: FailingRun): Runs<FailingRun> {
    const { plan } = best.run
    let smallest = best
    // Sort by time, so that `ddmin` can remove a command together with the faults on its envelopes.
    const events = hasEnvelopeFaults(plan)
      ? planEventsOf(plan).toSorted((a, b) => timeOf(a) - timeOf(b))
      : planEventsOf(plan)
    const run = (subset: typeof events): Runs<FailingRun | undefined> =>
      this.#run(withPlanEvents(plan, subset))
    yield* ddmin(events, function* (subset) {
      const failing = yield* run(subset)
      if (failing !== undefined) smallest = failing
      return failing !== undefined
    })
    return smallest
  }

  *#fewerPeers(best: FailingRun): Runs<FailingRun> {
    const { peers } = best.run.plan
    if (peers <= minPeersOf(this.#scenario)) return best
    for (const plan of fewerPeers(best.run.plan)) {
      const failing = yield* this.#run(plan)
      if (failing !== undefined) return yield* this.#fewerPeers(yield* this.#fewerEvents(failing))
    }
    return best
  }

  /**
   * Greedy search: takes the first failing candidate whose `cost` is no higher, and repeats from
   * there.
   */
  *#improve(
    best: FailingRun,
    candidates: (plan: Plan, run: PlanRun) => Iterable<Plan>,
  ): Runs<FailingRun> {
    // Track visited plans to avoid an endless loop: truncation may undo a change, and cached runs
    // use no budget.
    const visited = new Set([renderPlan(best.run.plan)])
    for (let previous; previous !== best;) {
      previous = best
      for (const plan of candidates(best.run.plan, best.run)) {
        if (this.#isSpent) return best
        const failing = yield* this.#run(plan)
        if (failing === undefined || cost(failing) > cost(best)) continue
        if (visited.size === visited.add(renderPlan(failing.run.plan)).size) continue
        best = failing
        break
      }
    }
    return best
  }

  *#otherSeed(best: FailingRun): Runs<FailingRun> {
    let cheapest = best
    for (let seed = 1; seed <= this.#seeds; seed++) {
      const failing = yield* this.#run({ ...best.run.plan, seed })
      if (failing !== undefined && cost(failing) < cost(cheapest)) cheapest = failing
    }
    return cheapest
  }

  /**
   * Returns the output patterns that the violation needs. Empty if the violation is about missing
   * outputs.
   */
  *#neededPatterns(original: FailingRun): Runs<ReadonlySet<string>> {
    const { annotatedEvents } = original
    const patterns = [...new Set(annotatedEvents.flatMap(({ pattern }) => pattern ?? []))]
    const needed = yield* ddmin(patterns, (subset) => {
      const visible = new Set(subset)
      const hidden = annotatedEvents.flatMap(({ outputName, pattern = '' }) =>
        outputName === undefined || visible.has(pattern) ? [] : [outputName],
      )
      return this.#failsWithout(original, new Set(hidden))
    })
    return new Set(needed)
  }

  /**
   * Returns the outputs that the violation needs. Empty if the violation is about missing outputs.
   */
  *#neededOutputs(best: FailingRun): Runs<ReadonlySet<string>> {
    const outputNames = best.annotatedEvents.flatMap(({ outputName }) =>
      outputName === undefined ? [] : [outputName],
    )
    const needed = yield* ddmin(outputNames, (subset) => {
      const visible = new Set(subset)
      const hidden = new Set(outputNames.filter((name) => !visible.has(name)))
      return this.#failsWithout(best, hidden)
    })
    return new Set(needed)
  }

  /**
   * Returns whether exactly the same violation occurs with some outputs hidden. Hiding a write
   * could make a correct read cause another violation.
   */
  *#failsWithout({ run, violation }: FailingRun, hidden: ReadonlySet<string>): Runs<boolean> {
    const other = (yield* this.#run(run.plan, hidden))?.violation
    return other?.atMs === violation.atMs && other.detail === violation.detail
  }
}

/**
 * Returns the key by which failures are compared. All errors fail the same few checks, so their key
 * includes the source line that threw.
 */
function identityOf({ check, detail }: Violation): string {
  const isOfError =
    /^(assertion|no (errors|unhandled rejections|uncaught exceptions)|\w+Error in .*)$/.test(check)
  return isOfError ? `${check} ${/\([^()]+:\d+\)$/.exec(detail)?.[0] ?? ''}` : check
}

function eventsOf({ run, history }: Pick<ShrinkResult, 'run' | 'history'>): number {
  const { faults, sends, timers, calls } = history
  return run.plan.commands.length + faults + sends + timers + calls
}

/**
 * Estimates the effort of reading a failure. Faults and commands weigh more than their
 * consequences.
 */
function cost({ run, history, fullHistory }: FailingRun): number {
  const { faults, commands, delay } = run.plan
  const interventions = faults.length + commands.length + Number(delay !== undefined)
  // The number of distinct milliseconds determines the width of the diagram.
  const moments = new Set(history.events.map(({ atMs }) => Math.floor(atMs))).size
  return (
    2 * interventions +
    history.sends +
    history.timers +
    history.calls +
    (fullHistory.sends + fullHistory.timers + fullHistory.calls + moments) / 4
  )
}
