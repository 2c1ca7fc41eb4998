/** Shrinks a failure by removing steps from its schedule (the order of its events). */
import { seededRandom } from '../../../common/base/seeded-random.ts'
import { stepMsOf } from '../targeting/arrange-plan.ts'
import { allowedKinds } from '../targeting/tactics.ts'
import { type OneOf, oneOfFrom } from '../shared/random-choice.ts'
import { type AnnotatedEvent, annotate } from '../run/causal-history.ts'
import { SEED_MAX } from './mutate-plan.ts'
import type { Plan } from '../shared/plan.ts'
import type { PlanRun, PlanRunOptions } from '../run/run-plan.ts'
import type { Runs } from '../shared/runs.ts'
import type { Scenario } from '../scenario.ts'
import { Director } from '../schedule/director.ts'
import { type Step, isCause, scheduleOf } from '../schedule/schedule.ts'

/** Maximum number of consecutive attempts without improvement: about one per step of a schedule. */
const IDLE_ATTEMPTS_MAX = 150
/**
 * Number of attempts without improvement after which the schedule is re-extracted from the best
 * run. While a schedule can be reduced, about one in ten attempts improves it.
 */
const REREAD_ATTEMPTS = 30
/**
 * The cost of a fault, in trace events. It equals a request and its reply, each sent and received.
 */
const FAULT_COST = 4

/** The part of the shrinker that `shrinkSchedule` uses. */
export interface ScheduleJudge {
  isSpent(): boolean
  /** Runs a plan. Returns undefined unless the run has the same failure. */
  attempt(plan: Plan, options: PlanRunOptions): Runs<PlanRun | undefined>
  /**
   * Runs a plan without steering, and keeps it if it is the failure with the lowest cost so far.
   */
  offer(plan: Plan): Runs<unknown>
}

/**
 * Returns whether a scenario allows early timers and drops, which are needed to enforce a schedule.
 */
export function allowsSchedules(scenario: Scenario): boolean {
  const allowed = allowedKinds(scenario)
  return allowed.has('timeout') && allowed.has('drop')
}

/**
 * Returns whether an envelope or a command triggered the failure, rather than a timer. A failure at
 * a timer may be an exceeded retry or round limit, which early timers would cause in a correct
 * program too.
 */
export function isReaction({ commands }: Plan, annotated: readonly AnnotatedEvent[]): boolean {
  const events = annotated.map(({ event }) => event).filter((event) => 'pid' in event)
  const pid = events.at(-1)?.pid
  const last = events.findLast((one) => one.pid === pid && ['timer', 'received'].includes(one.type))
  return last?.type !== 'timer' || commands.some((one) => one.pid === pid && one.atMs > last.atMs)
}

/**
 * Offers `judge` the plans of ever smaller schedules.
 * @param emptyPlan a plan without faults or commands
 */
export function* shrinkSchedule(
  scenario: Scenario,
  emptyPlan: Plan,
  schedule: readonly Step[],
  judge: ScheduleJudge,
): Runs<void> {
  const random = seededRandom(emptyPlan.seed)
  const oneOf = oneOfFrom(random)
  const stepMs = stepMsOf(scenario, emptyPlan)
  const faithful = {
    seed: emptyPlan.seed,
    // Allow time for a reaction: a message delay, and up to five syncs of 1 ms each.
    quietMs: 2 * stepMs + 4,
    tries: 5,
    looseMs: 0,
    dropsOthers: true,
    mayDelay: allowedKinds(scenario).has('delay'),
    spared: scenario.spared ?? [],
    endMs: emptyPlan.healedMs ?? emptyPlan.untilMs,
  }
  const vary = (settings: typeof faithful): typeof faithful => ({
    ...settings,
    seed: 1 + Math.floor(random() * SEED_MAX),
    tries: oneOf(settings.tries, oneOf(1, 2, faithful.tries)),
    looseMs: oneOf(settings.looseMs, oneOf(0, 2 * stepMs)),
    dropsOthers: oneOf(settings.dropsOthers, oneOf(true, false)),
  })
  let best = { steps: schedule, settings: faithful, cost: Infinity }
  let lowestCost = Infinity
  let actual = schedule
  let sinceGain = 0
  for (let idle = 0; idle < IDLE_ATTEMPTS_MAX && !judge.isSpent(); idle++) {
    // If stuck, switch to the actual schedule of the best run. It includes any chance events that
    // the failure depends on.
    if (++sinceGain === REREAD_ATTEMPTS)
      best = { steps: actual, settings: { ...best.settings, looseMs: 0 }, cost: Infinity }
    const hasFailed = best.cost < Infinity
    // Sometimes vary only the settings: the same steps may then start to fail, or need fewer
    // faults.
    const keepsSteps = random() < (hasFailed ? 0.1 : 0.7)
    const steps = keepsSteps ? best.steps : oneOf(...REDUCTIONS)(best.steps, oneOf)
    const settings =
      hasFailed && !keepsSteps && random() < 0.6 ? best.settings : vary(best.settings)
    const plan = { ...emptyPlan, seed: settings.seed }
    let director!: Director
    const run = yield* judge.attempt(plan, {
      keepTrace: true,
      steer: (world, send) => (director = new Director(world, send, { ...settings, steps })),
    })
    if (run === undefined) continue
    const { faults, commands, done } = director
    const cost = run.events + FAULT_COST * (faults.length + commands.length)
    if (cost < lowestCost) {
      lowestCost = cost
      idle = 0
      yield* judge.offer({ ...plan, faults, commands })
    }
    // Keep timer-triggered sends even if they never happened, because the timers fired for them may
    // matter.
    const rest = steps.filter((step) => done.has(step) || isCause(step))
    // Accept a run with fewer causes (commands, node faults, timer sends) even if it costs more,
    // because it allows further reductions.
    const isGain = cost < best.cost || causesIn(rest).length < causesIn(best.steps).length
    if (!isGain) continue
    sinceGain = 0
    best = { steps: rest, settings, cost }
    actual = scheduleOf({ ...plan, faults, commands }, annotate(run.trace))
  }
}

function causesIn(steps: readonly Step[]): readonly Step[] {
  return steps.filter((step) => isCause(step) && step.pid !== undefined)
}

type Reduction = (steps: readonly Step[], oneOf: OneOf) => readonly Step[]

/**
 * Removes one command, all faults of one node, or all timer-triggered sends with the same strings.
 */
const withoutCategory: Reduction = (steps, oneOf) => {
  const categoryOf = (step: Step): unknown =>
    step.type === 'send' ? step.words : step.type === 'fault' ? step.pid : step
  const category = oneOf(...new Set(causesIn(steps).map(categoryOf)))
  return steps.filter((step) => !isCause(step) || categoryOf(step) !== category)
}

/**
 * Removes all node steps from one cause (a command, node fault or timer-triggered send) up to a
 * later cause.
 */
const withoutSpan: Reduction = (steps, oneOf) => {
  const times = [...new Set(causesIn(steps).map(({ atMs }) => atMs))]
  const fromMs = oneOf(...times)
  const toMs = times[times.indexOf(fromMs) + oneOf(1, 1, 2, 3, 6)] ?? fromMs
  return steps.filter(({ pid, atMs }) => pid === undefined || atMs < fromMs || atMs >= toMs)
}

/** Removes all steps of one node, or of the network, at one point in time. */
const withoutMoment: Reduction = (steps, oneOf) => {
  const gone = oneOf(...oneOf(steps, steps.filter(isCause))) as Step | undefined
  return steps.filter(({ pid, atMs }) => pid !== gone?.pid || atMs !== gone?.atMs)
}

/** The reductions to choose from at random. Repeating an entry raises its weight. */
const REDUCTIONS: readonly Reduction[] = [
  withoutCategory,
  withoutCategory,
  withoutSpan,
  withoutSpan,
  withoutMoment,
  withoutMoment,
]
