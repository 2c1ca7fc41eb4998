/** Checks the names in a saved plan, so that a renamed message, method or command is noticed. */
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import { messageName } from '../../simulation/envelopes/message-name.ts'
import { isMethodOf } from '../../simulation/faults/call-faults.ts'
import { invalidFault } from '../../simulation/faults/check-fault.ts'
import type { ExploreWarning } from '../../simulation/run-stats/counts.ts'
import { generatePlan } from '../run/generate-plan.ts'
import { type PlanOutcome, planRun } from '../run/run-plan.ts'
import type { Scenario } from '../scenario.ts'
import type { Plan } from '../shared/plan.ts'
import type { Runs } from '../shared/runs.ts'

const OTHER_SEEDS = 50
/**
 * Number of seeds to sample for command names. It can be high, because generating commands needs no
 * run.
 */
const COMMAND_SEEDS = 1_000
const LISTED_MAX = 20

const RENAME = 'Rename it in the line, or put the bug back and search for a new line'

/**
 * Checks that the messages, fakes and commands in a replayed plan still exist. A bug fix may remove
 * a message or call from this run, so other seeds are sampled before a name is reported.
 * @returns a warning for each unknown method or command. A scenario can allow these, because a fix often
 *   replaces one method with another, and a plan may be handwritten
 * @throws ClusterError `FAULT_INVALID` for an unknown message or fake
 */
export function* checkNames(scenario: Scenario, run: PlanOutcome): Runs<ExploreWarning[]> {
  const names = new Set(namesIn(run.trace))
  const methods = new Set(run.methods)
  let seed = 0
  function* sample(): Runs<void> {
    const plan = generatePlan(scenario, ++seed)
    const other = yield* planRun(scenario, plan, { keepTrace: true, targetedFaults: [] })
    for (const name of namesIn(other.trace)) names.add(name)
    for (const method of other.methods) methods.add(method)
  }
  const hasSeeds = (): boolean => seed < OTHER_SEEDS
  const faults = run.plan.faults.map(({ fault }) => fault)
  for (const fault of faults) {
    if ((fault.type !== 'envelope' && fault.type !== 'call') || fault.name === undefined) continue
    const name = fault.type === 'call' ? fakeOf(fault.name) : fault.name
    while (!names.has(name) && hasSeeds()) yield* sample()
    if (names.has(name)) continue
    if (fault.type === 'call') throw invalidFault(fault, `the scenario never calls ${name}`)
    throw invalidFault(fault, `the scenario never sends this message; it sends ${listOf(names)}`)
  }
  const warnings = unknownCommands(scenario, run.plan)
  for (const name of new Set(faults.flatMap((one) => (one.type === 'call' ? one.name : [])))) {
    const isCalled = (): boolean => [...methods].some((method) => isMethodOf(name, method))
    while (!isCalled() && hasSeeds()) {
      try {
        yield* sample()
      } catch {
        // Ignore errors of other seeds. The replayed plan has passed, and `explore` will report
        // them.
      }
    }
    if (isCalled()) continue
    const problem = `a fault names it, but the scenario calls only ${listOf(methods)}`
    warnings.push({ name: `${name} never called`, problem, remedy: RENAME })
  }
  return warnings
}

function unknownCommands(scenario: Scenario, plan: Plan): ExploreWarning[] {
  if (scenario.commands === undefined) return []
  const unknown = new Set(plan.commands.map(({ name }) => name))
  const given = new Set<string>()
  for (let seed = 0; unknown.size > 0 && seed <= COMMAND_SEEDS; seed++) {
    try {
      for (const { name } of generatePlan(scenario, seed || plan.seed).commands) {
        unknown.delete(name)
        given.add(name)
      }
    } catch {
      // Ignore errors of other seeds, which `explore` will report.
    }
  }
  return [...unknown].map((name) => ({
    name: `command ${name} never given`,
    problem: `the line has it, but the scenario gives ${listOf(given)}`,
    remedy: RENAME,
  }))
}

function listOf(names: ReadonlySet<string>): string {
  return [...names].slice(0, LISTED_MAX).join(', ') || 'nothing'
}

function namesIn(trace: readonly TraceEvent[]): readonly string[] {
  return trace.flatMap((event) => {
    if (event.type === 'call') return fakeOf(event.name)
    return event.type === 'sent' ? messageName(event) : []
  })
}

function fakeOf(method: string): string {
  return `the fake "${method.split('.')[0]}"`
}
