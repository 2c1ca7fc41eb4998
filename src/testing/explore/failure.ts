/**
 * Builds the failure that `explore` reports: the shrunk plan, its diagram, and the call that
 * replays it.
 */
import { escapeText } from '../../common/base/escape-text.ts'
import type { TraceEvent } from '../../node/recording/trace-event.ts'
import type { Violation } from '../simulation/world.ts'
import { type Runs, finishNow } from './shared/runs.ts'
import type { Scenario } from './scenario.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import {
  SimulationError,
  adviceOf,
  violationText,
  withMessage,
} from '../simulation/checks/simulation-error.ts'
import { renderDelay } from '../simulation/faults/fault-parts.ts'
import { EVERY_CALL_ANSWERED } from '../log-checks/answers-every-call.ts'
import { commandsAdvice } from './search/check-repeatable.ts'
import { renderFailure } from './report/render-failure.ts'
import { NodeStates } from './run/node-states.ts'
import { renderPage } from './report/render-page.ts'
import type { WaitingTime } from './report/shorten.ts'
import { storyOf } from './report/story.ts'
import { generatePlan } from './run/generate-plan.ts'
import { type Plan, renderPlan } from './shared/plan.ts'
import { type PlanOutcome, type PlanRun, planRun } from './run/run-plan.ts'
import {
  type ShrinkOptions,
  type ShrinkProgress,
  type ShrinkResult,
  shrink,
} from './shrink/shrink.ts'
import { type CausalHistory, annotate, causalHistoryOf } from './run/causal-history.ts'
import { truncateAtViolation } from './shrink/smaller-plans.ts'
import { describeThrown } from '../simulation/time/call-site.ts'

/** The number of events in a failure, by kind. */
export interface FailureSize {
  /** The total: `faults + commands + sends + timers + calls`. */
  readonly events: number
  readonly faults: number
  readonly commands: number
  readonly sends: number
  readonly timers: number
  /** The calls of fakes, and their callbacks. Absent if there are none. */
  readonly calls?: number | undefined
}

/**
 * A failure found by `explore`. `toString()` returns a diagram and the call that replays the
 * failure.
 */
export interface ExploreFailure {
  /** The seed that failed. */
  readonly seed: number
  /** The shrunk plan. */
  readonly plan: Plan
  readonly violation: Violation
  /** The whole trace of the shrunk run. */
  readonly trace: readonly TraceEvent[]
  /** The size of the whole run before shrinking, up to the violation. */
  readonly found: FailureSize
  /**
   * The size of the drawn part of the shrunk run, which is the part that the violation depends on.
   *
   * It includes all faults and commands, the sends and timers behind the outputs used by the check,
   * and any lost messages of the same processes. If the violation is that something expected did
   * not happen, it is the whole run.
   */
  readonly shrunk: FailureSize
  /** Size of the whole shrunk run, up to the violation. */
  readonly whole: FailureSize
  /** Number of runs that shrinking took. */
  readonly runs: number
  /**
   * A diagram of the events that the violation depends on, with one lane per node and one for the
   * network.
   */
  readonly marbles: string
  /** The call that replays the shrunk plan: `replay('…', scenario)`. */
  readonly replay: string
  toString(): string
  /**
   * Returns one self-contained HTML page with a sequence diagram of the failure. It steps through
   * the run, and shows each whole message and what each node has saved or reported.
   */
  toHtml(): string
}

/**
 * Reruns a failed seed, and shrinks its failure.
 *
 * @throws ClusterError `NONDETERMINISTIC` if it does not fail again
 */
export function* failureAt(
  scenario: Scenario,
  seed: number,
  options: ShrinkOptions | false = {},
  progress?: ShrinkProgress,
): Runs<ExploreFailure> {
  // Complete the plan with its targeted faults, which are chosen only while it runs.
  const { plan: generated } = yield* planRun(scenario, generatePlan(scenario, seed), {
    targetedFaults: [],
  })
  const firstRun = yield* planRun(scenario, generated, { keepTrace: true })
  if (firstRun.violation === undefined) {
    throw new ClusterError(
      'NONDETERMINISTIC',
      `seed ${seed} failed, but passed when it was run again: the scenario is not deterministic. ` +
        (commandsAdvice(scenario, seed) ??
          'Does it keep state between runs, or read a file or the real time?'),
    )
  }
  const shrunk =
    options === false
      ? unshrunk(firstRun, firstRun.violation, scenario.async)
      : yield* shrink(scenario, generated, firstRun.violation, options, progress)
  const { plan, history, violation, runs, run } = shrunk
  const found = fullSize(firstRun, firstRun.violation)
  const whole = fullSize(run, violation)
  const size = sizeOf(plan, history)
  const replayCall = formatReplayCall(plan, scenario)
  const marbles = marblesOf(scenario, shrunk)
  // Shrinking can lengthen a run: without a crash or a cut, more can happen before the violation.
  const change =
    whole.events > found.events
      ? `simplified into a longer run, from ${plural(found.events, 'event')} to ${whole.events}`
      : `shrunk from ${plural(found.events, 'event')} to ${size.events}`
  const shrinkNote = options === false ? 'not shrunk' : change
  const omitted = whole.events - size.events
  const summary =
    `seed ${seed}, ${shrinkNote}: ${formatSize(size)}` +
    (omitted === 0 ? '' : `; ${plural(omitted, 'unrelated event')} omitted`) +
    (plan.delay === undefined ? '' : `; every path has a delay of ${renderDelay(plan.delay)}`) +
    (shrunk.isOutOfTime ? '; shrinking ran out of time' : '') +
    (shrunk.error === undefined ? '' : `; shrinking stopped at ${shrunk.error}`)
  const text = [
    violationText(violation),
    ...(run.warning === undefined ? [] : [adviceOf(run.warning)]),
    escapeText(summary),
    ...(shrunk.spentBudget === undefined ? [] : [budgetAdvice(shrunk.spentBudget)]),
    '',
    marbles,
    '',
    replayCall,
  ].join('\n')
  return {
    seed,
    plan,
    violation,
    trace: run.trace,
    found,
    shrunk: size,
    whole,
    runs,
    marbles,
    replay: replayCall,
    toString: () => text,
    toHtml: yield* pageOf(scenario, shrunk, summary),
  }
}

function budgetAdvice(budget: string): string {
  return `Shrinking has used up shrink: { ${budget} }. Raise it, or save failure.toHtml() and step through it in a browser.`
}

function marblesOf(scenario: Scenario, { plan, violation, history, run }: ShrinkResult): string {
  return renderFailure(withDelay(plan, scenario), violation, history, run.trace, waitingOf(run))
}

/**
 * Returns the period for which a failed liveness check waited, or undefined for other checks.
 * `answersEveryCall` has no `awaitedSinceMs`, because it fails just before its own `eventually`.
 */
function waitingOf({ plan, violation, awaitedSinceMs }: PlanOutcome): WaitingTime | undefined {
  const fromMs = violation?.check === EVERY_CALL_ANSWERED ? (plan.healedMs ?? 0) : awaitedSinceMs
  return violation && fromMs !== undefined ? { fromMs, toMs: violation.atMs } : undefined
}

/**
 * Returns a renderer of the failure's HTML page. Reruns the plan to record the node states, which
 * is too slow to do for every seed.
 */
function* pageOf(
  scenario: Scenario,
  { plan, violation, history, run }: ShrinkResult,
  summary: string,
  hasStates = true,
): Runs<() => string> {
  const states = new NodeStates()
  try {
    if (hasStates) yield* planRun(scenario, plan, { states })
  } catch (error) {
    summary += `; the states end at ${describeThrown(error)}`
  }
  const changes = states.changes.filter(({ atMs }) => atMs <= violation.atMs)
  const replay = formatReplayCall(plan, scenario)
  return () => {
    const story = storyOf(withDelay(plan, scenario), history.events, run.trace, violation.atMs)
    const waiting = waitingOf(run)
    return renderPage({ plan, violation, story, waiting, changes, summary, replay })
  }
}

/**
 * Defaults the plan's delay to the scenario's. A diagram needs the delay to distinguish lost
 * messages from those in flight.
 */
function withDelay(plan: Plan, { conditions }: Scenario): Plan {
  return { ...plan, delay: plan.delay ?? conditions?.delay }
}

/**
 * A reason why `explore` fails although every seed has passed: a `sometimes` check that never held,
 * or the first warning of a strict scenario.
 */
export interface CoverageGap extends Omit<Violation, 'atMs'> {
  /** Supporting text, printed after `detail`. */
  readonly evidence: string
}

/** Returns the failure for a coverage gap, with the run of `seed` as its example. */
export function* missedFailure(
  scenario: Scenario,
  seed: number,
  { check, detail, evidence }: CoverageGap,
): Runs<ExploreFailure> {
  const run = yield* planRun(scenario, generatePlan(scenario, seed), {
    keepTrace: true,
    targetedFaults: [],
  })
  const { plan, trace } = run
  const violation = { atMs: plan.untilMs, check, detail }
  const size = fullSize(run, violation)
  const example = { ...unshrunk(run, violation), plan }
  const text = `${violationText(violation)}${evidence}`
  return {
    seed,
    plan,
    violation,
    trace,
    found: size,
    shrunk: size,
    whole: size,
    runs: 0,
    marbles: marblesOf(scenario, example),
    replay: formatReplayCall(plan, scenario),
    toString: () => text,
    toHtml: yield* pageOf(scenario, example, `seed ${seed}, as an example`),
  }
}

/**
 * Wraps a run as a `ShrinkResult` without shrinking it. The history is the whole trace up to the
 * violation.
 */
function unshrunk(run: PlanOutcome, violation: Violation, keepsRecovery = false): ShrinkResult {
  const history = causalHistoryOf(annotate(run.trace), () => false)
  return {
    plan: truncateAtViolation(run.plan, violation, keepsRecovery),
    violation,
    run,
    history,
    runs: 0,
    isOutOfTime: false,
  }
}

/** The marble diagram and the HTML page of a failure. */
type Drawings = Pick<ExploreFailure, 'marbles' | 'toHtml'>

/**
 * Draws a replayed run. The HTML page needs a second run to record node states, which would repeat
 * the user's logs and breakpoints. A synchronous scenario therefore defers that run until `toHtml`.
 */
export function* drawingsOf(
  scenario: Scenario,
  run: PlanOutcome,
  violation: Violation,
): Runs<Drawings> {
  const whole = unshrunk(run, violation, scenario.async)
  const page = (): Runs<() => string> =>
    pageOf(scenario, whole, `seed ${run.plan.seed}, replayed`, run.hasStates)
  return {
    marbles: marblesOf(scenario, whole),
    toHtml: scenario.async === true ? yield* page() : () => finishNow(page())(),
  }
}

/** Attaches the diagram and the page to an error, so that test runners print the diagram. */
export function withDrawings(
  error: SimulationError,
  { marbles, toHtml }: Drawings,
): SimulationError {
  const { message, stack = '' } = error
  const isShown = message.includes(marbles)
  // Node.js and Jest print the stack. Vitest prints the message, and then `diff`.
  if (!isShown) error.stack = stack.replace(message, () => `${message}\n\n${marbles}\n`)
  for (const [key, value] of Object.entries({
    marbles,
    toHtml,
    ...(!isShown && { diff: marbles }),
  }))
    Object.defineProperty(error, key, { value, configurable: true, writable: true })
  return error
}

/** Returns the error that `explore` throws. Its message has the failure's text and the report. */
export function errorOf(failure: ExploreFailure, report: string): SimulationError {
  const text = `${failure}`
  const parts = [
    text,
    ...(text.includes(report) ? [] : [report]),
    'To get the failure as a result, pass throwOnFailure: false.',
  ]
  const error = new SimulationError(failure.violation, failure.seed)
  return withDrawings(withMessage(error, parts.join('\n\n')), failure)
}

function formatReplayCall(plan: Plan, { async }: Scenario): string {
  const line = renderPlan(plan).replaceAll('\\', '\\\\').replaceAll("'", "\\'")
  return `${async === true ? 'await replayAsync' : 'replay'}('${escapeText(line)}', scenario)`
}

function plural(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

function formatSize({ faults, commands, sends, timers, calls }: FailureSize): string {
  const commandText = commands === 0 ? [] : [plural(commands, 'command')]
  return [
    plural(faults, 'fault'),
    ...commandText,
    ...(calls === undefined ? [] : [plural(calls, 'call')]),
    plural(sends, 'send'),
    plural(timers, 'timer'),
  ].join(', ')
}

function fullSize({ trace, plan }: PlanRun, violation: Violation): FailureSize {
  return sizeOf(
    truncateAtViolation(plan, violation),
    causalHistoryOf(annotate(trace), () => false),
  )
}

function sizeOf(
  { commands: planCommands }: Plan,
  { faults, sends, timers, calls }: CausalHistory,
): FailureSize {
  const commands = planCommands.length
  const events = faults + commands + sends + timers + calls
  return { events, faults, commands, sends, timers, ...(calls === 0 ? {} : { calls }) }
}
