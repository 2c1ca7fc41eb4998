/** Which seeds `recoveryFaults` takes. The others keep the plan that they have without it. */
import { seededRandom } from '../../../common/base/seeded-random.ts'
import type { Scenario } from '../scenario.ts'
import { allowedKinds, crashKindOf } from './tactics.ts'

const SEED_OFFSET = 67 * 2 ** 40
/** The share of seeds for each style. Together they leave a quarter to the other styles. */
const SHARE = 0.25

/** Messages outlast a recovery, a former leader returns, or a leader and its successor are cut off. */
type RecoveryStyle = 'stragglers' | 'comeback' | 'successors'

/** Returns the styles whose faults a scenario allows. */
export function recoveryStylesOf(scenario: Scenario): readonly RecoveryStyle[] {
  if (!scenario.recoveryFaults) return []
  const allowed = allowedKinds(scenario)
  const styles: RecoveryStyle[] = []
  if (allowed.has('delay') && crashKindOf(allowed) && scenario.maxDown !== 0)
    styles.push('stragglers')
  if (allowed.has('drop') && allowed.has('timeout')) styles.push('comeback')
  // Alone, it tries no recovery, so such a scenario has no style and is refused.
  if (allowed.has('drop') && styles.length > 0) styles.push('successors')
  return styles
}

/** Returns the style of a seed, if it has one of these. */
export function recoveryStyleOf(scenario: Scenario, seed: number): RecoveryStyle | undefined {
  return recoveryStylesOf(scenario)[Math.floor(seededRandom(seed + SEED_OFFSET)() / SHARE)]
}
