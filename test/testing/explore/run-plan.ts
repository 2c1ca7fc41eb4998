import { planRun } from '../../../src/testing/explore/run/run-plan.ts'
import { finishNow } from '../../../src/testing/explore/shared/runs.ts'

/** Runs a plan of a synchronous scenario. */
export const runPlan = (...args: Parameters<typeof planRun>) => finishNow(planRun(...args))
