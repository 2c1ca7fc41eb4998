/**
 * Selects the seeds that use a fault style of `recoveryFaults`. The option does not change the
 * plans of other seeds.
 */
import { seededRandom } from '../../../common/base/seeded-random.ts'
import type { Scenario } from '../scenario.ts'
import { allowedKinds, crashKindOf } from './tactics.ts'

const SEED_OFFSET = 67 * 2 ** 40
/** With `recoveryFaults: true`, the fraction of seeds per style. A quarter is left for other styles. */
const SHARE = 0.25
/** The fraction of seeds per style by default, so that all three take a quarter. */
const DEFAULT_SHARE = SHARE / 3

/**
 * `stragglers`: messages are delayed across a crash and recovery. `comeback`: a former leader
 * returns. `successors`: a leader and then its successor are isolated.
 */
type RecoveryStyle = 'stragglers' | 'comeback' | 'successors'

/** Returns the styles whose faults a scenario allows. */
export function recoveryStylesOf(scenario: Scenario): readonly RecoveryStyle[] {
  if (!(scenario.recoveryFaults ?? scenario.envelopeFaults)) return []
  const allowed = allowedKinds(scenario)
  const styles: RecoveryStyle[] = []
  if (allowed.has('delay') && crashKindOf(allowed) && scenario.maxDown !== 0)
    styles.push('stragglers')
  if (allowed.has('drop') && allowed.has('timeout')) styles.push('comeback')
  // Add `successors` only beside another style, because it tests no recovery itself.
  // `recoveryFaults` without any style is rejected.
  if (allowed.has('drop') && styles.length > 0) styles.push('successors')
  return styles
}

/** Returns the recovery style of a seed, if it has one. */
export function recoveryStyleOf(scenario: Scenario, seed: number): RecoveryStyle | undefined {
  const share = scenario.recoveryFaults === true ? SHARE : DEFAULT_SHARE
  return recoveryStylesOf(scenario)[Math.floor(seededRandom(seed + SEED_OFFSET)() / share)]
}
