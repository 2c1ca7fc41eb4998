/** Checks the names of messages in a plan, so that a renamed message does not make a test pass. */
import type { TraceEvent } from '../../node/recording/trace-event.ts'
import { messageName } from '../simulation/envelopes/message-name.ts'
import { invalidFault } from '../simulation/faults/check-fault.ts'
import { generatePlan } from './generate-plan.ts'
import { type PlanRun, planRun } from './run-plan.ts'
import type { Runs } from './runs.ts'
import type { Scenario } from './scenario.ts'

const OTHER_SEEDS = 50
const LISTED_MAX = 20

/**
 * A fix may rightly keep a message out of this run, so a name is wrong only if other seeds of the
 * scenario do not send it either.
 *
 * @throws ClusterError `FAULT_INVALID`
 */
export function* checkNames(scenario: Scenario, { plan, trace }: PlanRun): Runs<void> {
  const names = new Set(namesIn(trace))
  let seed = 1
  for (const { fault } of plan.faults) {
    if ((fault.type !== 'envelope' && fault.type !== 'call') || fault.name === undefined) continue
    const name = fault.type === 'call' ? fakeOf(fault.name) : fault.name
    for (; !names.has(name) && seed <= OTHER_SEEDS; seed++) {
      const other = yield* planRun(scenario, generatePlan(scenario, seed), {
        keepTrace: true,
        aims: [],
      })
      for (const one of namesIn(other.trace)) names.add(one)
    }
    if (names.has(name)) continue
    if (fault.type === 'call') throw invalidFault(fault, `the scenario never calls ${name}`)
    const sent = [...names].slice(0, LISTED_MAX).join(', ') || 'nothing'
    throw invalidFault(fault, `the scenario never sends this message; it sends ${sent}`)
  }
}

function namesIn(trace: readonly TraceEvent[]): readonly string[] {
  return trace.flatMap((event) => {
    if (event.type === 'call') return fakeOf(event.name)
    return event.type === 'sent' ? messageName(event) : []
  })
}

/** Only the name of the fake is checked, because a fix often replaces one method by another. */
function fakeOf(method: string): string {
  return `the fake "${method.split('.')[0]}"`
}
