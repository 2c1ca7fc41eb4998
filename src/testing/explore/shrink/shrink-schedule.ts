/** Searches for a part of a failure's schedule that still fails. */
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

/** The search ends after this many attempts without a cheaper run: about one for each step of a schedule. */
const IDLE_ATTEMPTS_MAX = 150
/** While a schedule can be reduced, about one in ten attempts is a gain. */
const REREAD_ATTEMPTS = 30
/** A fault weighs about as much as an envelope and its answer, which are four events of a trace. */
const FAULT_COST = 4

/** What the search needs of the shrinker. */
export interface ScheduleJudge {
  isSpent(): boolean
  /** Returns undefined unless the run has the same failure. */
  attempt(plan: Plan, options: PlanRunOptions): Runs<PlanRun | undefined>
  /** Runs a plan by itself, and keeps it if it is the cheapest failure. */
  offer(plan: Plan): Runs<unknown>
}

/** Returns whether a scenario allows the faults by which a run follows a schedule. */
export function allowsSchedules(scenario: Scenario): boolean {
  const allowed = allowedKinds(scenario)
  return allowed.has('timeout') && allowed.has('drop')
}

/**
 * Returns whether a failure follows from an envelope or a command. One that follows from a timer may be
 * about a limit of rounds or retries, which early timers make a correct program exceed too.
 */
export function isReaction({ commands }: Plan, annotated: readonly AnnotatedEvent[]): boolean {
  const events = annotated.map(({ event }) => event).filter((event) => 'pid' in event)
  const pid = events.at(-1)?.pid
  const last = events.findLast((one) => one.pid === pid && ['timer', 'received'].includes(one.type))
  return last?.type !== 'timer' || commands.some((one) => one.pid === pid && one.atMs > last.atMs)
}

/** Gives the judge the plans of ever smaller schedules. @param frame a plan without events */
export function* shrinkSchedule(
  scenario: Scenario,
  frame: Plan,
  schedule: readonly Step[],
  judge: ScheduleJudge,
): Runs<void> {
  const random = seededRandom(frame.seed)
  const oneOf = oneOfFrom(random)
  const stepMs = stepMsOf(scenario, frame)
  const faithful = {
    seed: frame.seed,
    // A reaction takes a message delay, and up to five syncs of a millisecond.
    quietMs: 2 * stepMs + 4,
    tries: 5,
    looseMs: 0,
    dropsOthers: true,
    mayDelay: allowedKinds(scenario).has('delay'),
    spared: scenario.spared ?? [],
    endMs: frame.healedMs ?? frame.untilMs,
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
    // Steps that fail only by luck allow no reduction. The schedule of their run has that luck in it.
    if (++sinceGain === REREAD_ATTEMPTS)
      best = { steps: actual, settings: { ...best.settings, looseMs: 0 }, cost: Infinity }
    const hasFailed = best.cost < Infinity
    // With other settings, the same steps may fail at all, or with fewer faults.
    const keepsSteps = random() < (hasFailed ? 0.1 : 0.7)
    const steps = keepsSteps ? best.steps : oneOf(...REDUCTIONS)(best.steps, oneOf)
    const settings =
      hasFailed && !keepsSteps && random() < 0.6 ? best.settings : vary(best.settings)
    const plan = { ...frame, seed: settings.seed }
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
    // The timers that were fired for a send may matter even if it has not come.
    const rest = steps.filter((step) => done.has(step) || isCause(step))
    // Without a cause, a run may need more faults for now, but allows further reductions.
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

/** Removes a command, the faults of a node, or all that timers send with the same words. */
const withoutSort: Reduction = (steps, oneOf) => {
  const sortOf = (step: Step): unknown =>
    step.type === 'send' ? step.words : step.type === 'fault' ? step.pid : step
  const sort = oneOf(...new Set(causesIn(steps).map(sortOf)))
  return steps.filter((step) => !isCause(step) || sortOf(step) !== sort)
}

/** Removes what the nodes do from one cause to a later one. */
const withoutSpan: Reduction = (steps, oneOf) => {
  const times = [...new Set(causesIn(steps).map(({ atMs }) => atMs))]
  const fromMs = oneOf(...times)
  const toMs = times[times.indexOf(fromMs) + oneOf(1, 1, 2, 3, 6)] ?? fromMs
  return steps.filter(({ pid, atMs }) => pid === undefined || atMs < fromMs || atMs >= toMs)
}

/** Removes what happens to one node, or to the network, at one moment. */
const withoutMoment: Reduction = (steps, oneOf) => {
  const gone = oneOf(...oneOf(steps, steps.filter(isCause))) as Step | undefined
  return steps.filter(({ pid, atMs }) => pid !== gone?.pid || atMs !== gone?.atMs)
}

/** Each is listed as often as it is to be tried. */
const REDUCTIONS: readonly Reduction[] = [
  withoutSort,
  withoutSort,
  withoutSpan,
  withoutSpan,
  withoutMoment,
  withoutMoment,
]
