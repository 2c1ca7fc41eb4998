/**
 * Checks determinism by rerunning a seed, which exposes state that a scenario keeps between runs.
 */
import { inspect } from 'node:util'
import { messageOf } from '../../../common/base/thrown-text.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import { suspectPackages } from '../../simulation/async/package-state.ts'
import type { ExploreWarning } from '../../simulation/run-stats/counts.ts'
import { textOf as valueText } from '../../values.ts'
import { generatePlan } from '../run/generate-plan.ts'
import type { Scenario } from '../scenario.ts'
import { type Runs, finishNow } from '../shared/runs.ts'
import { seedRun } from './try-seeds.ts'

const SHOWN_MAX = 300
/** How often to regenerate the commands of a seed: enough to detect even one unseeded coin toss. */
const DRAWS = 20

/**
 * Runs a seed, and returns a function that reruns it. That function throws `NONDETERMINISTIC` with
 * the first event that differs. Its argument `when` goes into the message, as in `on a second run`.
 */
export function* rememberRun(scenario: Scenario, seed: number): Runs<(when: string) => Runs<void>> {
  suspectPackages.clear()
  const first = yield* traceOf(scenario, seed)
  return function* (when) {
    const difference = differenceOf(first, yield* traceOf(scenario, seed))
    if (difference === undefined) return
    const lines = [
      `seed ${seed} produced a different trace ${when}, so its failures could not be replayed`,
      difference,
      commandsAdvice(scenario, seed) ??
        'Create counters, caches, locks and fakes inside the protocol, or with ' +
          'fake(name, create). Import every module before the search.',
      ...suspectPackages.advice(),
      'A package may also keep a queue in its module, as Bluebird does: see the table in ' +
        'docs/testing/async-code.md#packages.',
    ]
    throw new ClusterError('NONDETERMINISTIC', lines.join('\n'))
  }
}

/**
 * Reruns a seed of a synchronous scenario, and returns a hint if the trace differs.
 * @param first the seed's original trace, if it ran in this thread. An extra run beforehand would
 *   change the state that the seeds see
 */
export function repeatHint(
  scenario: Scenario,
  seed: number,
  first: readonly string[] | undefined,
): ExploreWarning | undefined {
  const run = (): readonly string[] => finishNow(traceOf(scenario, seed))
  let difference: string | undefined
  try {
    difference = differenceOf(first ?? run(), run())
  } catch (error) {
    difference = shown(messageOf(error))
  }
  if (difference === undefined) return undefined
  const problem = `seed ${seed} went differently when it ran again: ${difference}`
  const advice = commandsAdvice(scenario, seed) ?? 'Create counters and caches inside the protocol.'
  return { name: 'state outlives a run', problem, remedy: advice.slice(0, -1) }
}

function differenceOf(first: readonly string[], second: readonly string[]): string | undefined {
  const longer = first.length < second.length ? second : first
  const at = longer.findIndex((_, index) => first[index] !== second[index])
  return at < 0 ? undefined : `  first:  ${shown(first[at])}\n  second: ${shown(second[at])}`
}

/** Returns advice for the user if `commands` is not deterministic for a seed. */
export function commandsAdvice(scenario: Scenario, seed: number): string | undefined {
  const drawn = new Set(Array.from({ length: DRAWS }, () => commandsOf(scenario, seed)))
  return drawn.size === 1
    ? undefined
    : '`commands` returns other commands each time. Use its argument `random` for every random ' +
        'number and id, read no clock, and keep no counter outside it.'
}

function commandsOf(scenario: Scenario, seed: number): string {
  return valueText(generatePlan(scenario, seed).commands)
}

/** The `when` text for the rerun after all other seeds. */
export const AFTER_THE_SEARCH = 'after the other seeds, which have left something behind'

function* traceOf(scenario: Scenario, seed: number): Runs<readonly string[]> {
  return (yield* seedRun(scenario, seed, { keepTrace: true })).trace.map(textOf)
}

function shown(text = 'the end of the run'): string {
  return text.slice(0, SHOWN_MAX)
}

/** Returns the text by which two events are compared. */
export function textOf(event: TraceEvent): string {
  const options = { depth: 8, breakLength: Infinity, compact: true, maxArrayLength: null }
  // Strip stack traces, because they depend on who started the run.
  return inspect(event, options).replaceAll(/\n\s+(at |\.\.\. ).*/g, '')
}
