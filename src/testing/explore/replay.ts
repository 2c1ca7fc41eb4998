/** `replay`: reruns the plan of a failure, and reports if the plan no longer fits its scenario. */
import { invalidArgument } from '../../common/model/check-arguments.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { systemEnvironment } from '../../common/runtime/system.ts'
import { SimulationError, withAdvice } from '../simulation/checks/simulation-error.ts'
import type { ExploreWarning } from '../simulation/run-stats/counts.ts'
import { allowedBy } from '../simulation/run-stats/run-stats.ts'
import { drawingsOf, withDrawings } from './failure.ts'
import { type PlanOutcome, type PlanRun, planRun } from './run/run-plan.ts'
import type { Scenario } from './scenario.ts'
import { checkNames } from './search/check-names.ts'
import { checkPlan, checkScenario } from './search/check-scenario.ts'
import { type PlanCommand, parsePlan } from './shared/plan.ts'
import { type Runs, finish, finishNow } from './shared/runs.ts'
import { listLines } from './summary/explore-report.ts'

/**
 * Replays the plan of a failure. It also fails if the plan no longer tests its bug: its commands are
 * lost, or it names a method or a command that the scenario no longer has. With `strict: false` in
 * the scenario, that is only a process warning.
 *
 * @param line the quoted text in `failure.replay`
 * @param scenario the scenario in which the failure was found
 * @returns the run if every check holds, which means that the bug is fixed
 * @throws SimulationError, with `marbles` and `toHtml`, if a check does not hold; ClusterError
 *   `CHECK_FAILED` if the plan no longer tests its bug, `PLAN_INVALID` if the line is not a plan, or `FAULT_INVALID` if a fault refers to a message or
 *   a fake that the scenario does not have
 */
export function replay(line: string, scenario: Scenario): PlanRun
/** Replays a plan in a scenario whose commands and outputs have types. */
export function replay<Command extends Pick<PlanCommand, 'name' | 'args'>, Output>(
  line: string,
  scenario: Scenario<Command, Output>,
): PlanRun
export function replay(line: string, scenario: Scenario): PlanRun {
  if (scenario?.async === true)
    throw invalidArgument('replay', [
      'the scenario is async: use await replayAsync(line, scenario)',
    ])
  return finishNow(replayed('replay', line, scenario))
}

/**
 * Like `replay`, but for a scenario with `async: true`.
 *
 * @returns a promise that resolves with the run if every check holds, and otherwise rejects with
 *   the error that `replay` would throw
 */
export function replayAsync(line: string, scenario: Scenario): Promise<PlanRun>
/** Replays a plan in an async scenario whose commands and outputs have types. */
export function replayAsync<Command extends Pick<PlanCommand, 'name' | 'args'>, Output>(
  line: string,
  scenario: Scenario<Command, Output>,
): Promise<PlanRun>
export function replayAsync(line: string, scenario: Scenario): Promise<PlanRun> {
  return finish(replayed('replayAsync', line, scenario))
}

function* replayed(call: string, line: string, scenario: Scenario): Runs<PlanRun> {
  checkScenario(call, scenario)
  const plan = parsePlan(line)
  checkPlan(plan)
  const run = yield* planRun(scenario, plan, { keepTrace: true, isReplay: true })
  const { violation, cause, trace, events, faults } = run
  if (violation !== undefined) {
    const error = withAdvice(new SimulationError(violation, plan.seed, cause), run.warning)
    throw withDrawings(error, yield* drawingsOf(scenario, run, violation))
  }
  const misfits = [...lostCommandsIn(run), ...(yield* checkNames(scenario, run))].filter(
    ({ name }) => !allowedBy(scenario.strict).includes(name),
  )
  const title = `${call}: the line of seed ${plan.seed} passes, but may no longer test its bug`
  if (misfits.length > 0) {
    const text = listLines(title, misfits).join('\n')
    if (scenario.strict !== false) throw new ClusterError('CHECK_FAILED', text)
    systemEnvironment.warn?.(text)
  }
  return { plan, violation, trace, events, faults }
}

function lostCommandsIn({ plan, takenCommands, earlyCommands }: PlanOutcome): ExploreWarning[] {
  const remedy = 'Move it to a later time, or put the bug back and search for a new line'
  const early = earlyCommands
    .filter(({ name }, at) => earlyCommands.findIndex((one) => one.name === name) === at)
    .map(({ atMs, pid, name }) => ({
      name: `command ${name} came too early`,
      problem: `process ${pid} had not subscribed to its commands at ${atMs} ms`,
      remedy,
    }))
  if (early.length > 0 || takenCommands > 0 || plan.commands.length === 0) return early
  return [
    {
      name: 'no command taken',
      problem: 'each came while its process was down or not subscribed, or after the end',
      remedy: 'Change their times, or put the bug back and search for a new line',
    },
  ]
}
