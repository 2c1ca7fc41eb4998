/** Injects crashes at the end of a save, which no message marks: the next save may be under way. */
import { seededRandom } from '../../../common/base/seeded-random.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import type { Scenario } from '../scenario.ts'
import type { TargetedFaults } from './targeted-faults.ts'
import { allowedKinds, crashKindOf } from './tactics.ts'
import { oneOfFrom } from '../shared/random-choice.ts'

const SEED_OFFSET = 37 * 2 ** 40
/** The share of seeds with such crashes. The rest keep the faults of their style undisturbed. */
const SHARE = 0.25
/** More crashes would keep a protocol that saves every message from getting anywhere. */
const CRASHES_MAX = 3
/** Each part of the period of faults has that many, or the saves of the start would use them up. */
const PARTS = 8
/** Before the next write has begun, and after a save's last calls but before the next sync ends. */
const DELAYS_MS = [0.001, 0.1]

/** In some seeds, restarts a process just after some syncs of its disk. */
export function targetSaves(world: SimWorld, scenario: Scenario, targeted: TargetedFaults): void {
  const type = crashKindOf(allowedKinds(scenario))
  const random = seededRandom(world.seed + SEED_OFFSET)
  if (type === undefined || random() >= SHARE) return
  const oneOf = oneOfFrom(random)
  const chance = oneOf(0.2, 0.2, 0.03)
  let [part, left] = [0, CRASHES_MAX]
  for (const pid of world.pids) {
    world.cluster.disks.of(pid).onSync = () => {
      const present = Math.floor((PARTS * world.nowMs) / targeted.endMs)
      if (present > part) [part, left] = [present, CRASHES_MAX]
      if (random() >= chance || left-- <= 0) return
      const faults = [
        { type, pid },
        { type: 'restart', pid },
      ] as const
      targeted.injectAt(faults, world.nowMs + oneOf(...DELAYS_MS))
    }
  }
}
