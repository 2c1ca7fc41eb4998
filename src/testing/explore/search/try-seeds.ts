/** Runs seeds one after the other, up to the first that fails. */
import { isError } from '../../../common/base/built-ins.ts'
import type { Runs } from '../shared/runs.ts'
import type { Scenario } from '../scenario.ts'
import { escapeMessage } from '../../../common/base/escape-text.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import { checkPlan } from './check-scenario.ts'
import { NO_COUNTS, RunCoverage, type SeedCounts, addCounts } from './coverage.ts'
import { generatePlan } from '../run/generate-plan.ts'
import type { TimedFault } from '../../simulation/faults/fault.ts'
import { renderPlan } from '../shared/plan.ts'
import { type PlanRun, type PlanRunOptions, planRun } from '../run/run-plan.ts'
import { placeOf } from '../../simulation/time/call-site.ts'

/** The result of running some seeds. */
export interface SeedResults {
  readonly seeds: number
  readonly events: number
  readonly faults: number
  /** The smallest number of trace events in any seed. */
  readonly minEvents: number
  readonly minFaults: number
  readonly coverage: SeedCounts
  /** The lowest seed that failed. */
  readonly failedSeed?: number
}

/** Receives the trace of a run. */
export type OnTrace = (trace: PlanRun['trace']) => void

/** The result before any seed was run. */
export const NO_RESULTS: SeedResults = {
  seeds: 0,
  events: 0,
  faults: 0,
  minEvents: Infinity,
  minFaults: Infinity,
  coverage: NO_COUNTS,
}

/**
 * Runs seeds up to the first that fails.
 *
 * @param onTrace receives the trace of the first seed
 * @throws ClusterError if a run throws anything but a violation. It includes the plan, and has the
 *   original error as its cause
 */
export function* trySeeds(
  scenario: Scenario,
  firstSeed: number,
  seeds: number,
  onTrace?: OnTrace,
): Runs<SeedResults> {
  let results = NO_RESULTS
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
    const coverage = new RunCoverage()
    const keepTrace = onTrace !== undefined && seed === firstSeed
    const { violation, events, faults, trace } = yield* seedRun(scenario, seed, {
      coverage,
      keepTrace,
    })
    if (keepTrace) onTrace(trace)
    const result = { seeds: 1, events, faults, minEvents: events, minFaults: faults }
    results = mergeResults(results, { ...result, coverage: coverage.end() })
    if (violation !== undefined) return { ...results, failedSeed: seed }
  }
  return results
}

/** Runs the plan of a seed. @throws as `trySeeds` does */
export function* seedRun(scenario: Scenario, seed: number, options: PlanRunOptions): Runs<PlanRun> {
  const plan = generatePlan(scenario, seed)
  const targetedFaults: TimedFault[] = []
  try {
    checkPlan(plan)
    return yield* planRun(scenario, plan, { ...options, targetedFaults })
  } catch (error) {
    const line = renderPlan({ ...plan, faults: [...plan.faults, ...targetedFaults] })
    const message = isError(error) ? error.message : String(error)
    const code = error instanceof ClusterError ? error.code : 'CHECK_FAILED'
    throw new ClusterError(
      code,
      escapeMessage(
        `${message}${error instanceof ClusterError ? '' : placeOf(error)} (with ${line})`,
      ),
      { cause: error },
    )
  }
}

/** Merges two results, keeping the lower failed seed. */
export function mergeResults(a: SeedResults, b: SeedResults): SeedResults {
  const failedSeed = Math.min(a.failedSeed ?? Infinity, b.failedSeed ?? Infinity)
  return {
    seeds: a.seeds + b.seeds,
    events: a.events + b.events,
    faults: a.faults + b.faults,
    minEvents: Math.min(a.minEvents, b.minEvents),
    minFaults: Math.min(a.minFaults, b.minFaults),
    coverage: addCounts(a.coverage, b.coverage),
    ...(failedSeed === Infinity ? {} : { failedSeed }),
  }
}
