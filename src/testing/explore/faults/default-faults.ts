/**
 * The faults that a scenario gets unless it says otherwise: all that real processes suffer, and none
 * that they do not.
 */
import { seededRandom } from '../../../common/base/seeded-random.ts'
import { lateStartsIn } from '../../simulation/faults/fault.ts'
import type { Scenario } from '../scenario.ts'
import type { Plan } from '../shared/plan.ts'
import { DEFAULT_EVERY_MS } from './chaos-options.ts'

const STYLE_SEED_OFFSET = 83 * 2 ** 40
const DENSE_SEED_OFFSET = 89 * 2 ** 40
/** Without `envelopeFaults`, the fraction of seeds that follow a style. */
const STYLE_SHARE = 0.8
/** The fraction of seeds whose random faults come at least ten times in a run. */
const DENSE_SHARE = 0.6
/** The same with `envelopeFaults`. It is low because random faults disrupt the timed ones. */
const DENSE_SHARE_BESIDE_ENVELOPE_FAULTS = 0.1

export function hasProcessFaults({ processFaults, faults }: Scenario): boolean {
  return processFaults ?? faults !== false
}

export function hasFakeFaults({ fakeFaults, faults, async }: Scenario): boolean {
  return Boolean(fakeFaults ?? (async === true && faults !== false))
}

/**
 * Returns whether a seed follows a style of targeted faults. Without `envelopeFaults`, a style uses
 * only real faults, such as rival commands, and crashes or pauses just after a message or a sync.
 */
export function hasStyle(
  scenario: Scenario,
  { seed, faults }: Pick<Plan, 'seed' | 'faults'>,
): boolean {
  if (scenario.envelopeFaults) return true
  // Late starts come before any other fault, because `maxDown` does not count those nodes.
  if (lateStartsIn(faults).length > 0) return false
  return hasProcessFaults(scenario) && seededRandom(seed + STYLE_SEED_OFFSET)() < STYLE_SHARE
}

/** Returns a seed's default of `faults.everyMs`. With the usual gap, a short run has hardly any fault. */
export function everyMsOf({ untilMs, envelopeFaults }: Scenario, seed: number): number {
  const share = envelopeFaults ? DENSE_SHARE_BESIDE_ENVELOPE_FAULTS : DENSE_SHARE
  const isDense = seededRandom(seed + DENSE_SEED_OFFSET)() < share
  return isDense ? Math.max(1, Math.min(DEFAULT_EVERY_MS, untilMs / 10)) : DEFAULT_EVERY_MS
}
