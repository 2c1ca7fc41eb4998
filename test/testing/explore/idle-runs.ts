/** A scenario that does nothing, and the runs of its first seeds. */
import * as rx from 'rxjs'
import { type Scenario, type TraceEvent } from '../../../src/testing.ts'
import { generatePlan } from '../../../src/testing/explore/run/generate-plan.ts'
import { runPlan } from './run-plan.ts'

export const idle: Scenario = { peers: 3, untilMs: 3_000, protocol: () => rx.NEVER }
export const traces = (scenario: Scenario, seeds: number) =>
  Array.from({ length: seeds }, (_, at) => runPlan(scenario, generatePlan(scenario, at + 1), { keepTrace: true, targetedFaults: [] }))
export const faultsIn = (trace: readonly TraceEvent[]) => trace.flatMap((event) => (event.type === 'fault' && !event.envelope ? event.fault : []))
