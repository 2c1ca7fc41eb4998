/**
 * Selects the seeds that use a fault style of `recoveryFaults`. The option does not change the
 * plans of other seeds.
 */
import { seededRandom } from '../../../common/base/seeded-random.ts'
import type { Scenario } from '../scenario.ts'
import { allowedKinds, crashKindOf } from './tactics.ts'

const SEED_OFFSET = 67 * 2 ** 40
/**
 * The fraction of seeds for all recovery styles together, or with `recoveryFaults: true` for each.
 * At least a quarter is left for the other styles.
 */
const SHARE = 0.25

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
  const styles = recoveryStylesOf(scenario)
  const share = scenario.recoveryFaults === true ? SHARE : SHARE / styles.length
  return styles[Math.floor(seededRandom(seed + SEED_OFFSET)() / share)]
}
