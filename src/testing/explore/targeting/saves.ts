/**
 * Injects crashes just after a disk sync, when the next write may be under way. No message marks
 * that moment.
 */
import { seededRandom } from '../../../common/base/seeded-random.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import type { Scenario } from '../scenario.ts'
import type { TargetedFaults } from './targeted-faults.ts'
import { allowedKinds, crashKindOf } from './tactics.ts'
import { oneOfFrom } from '../shared/random-choice.ts'

const SEED_OFFSET = 37 * 2 ** 40
/**
 * The fraction of seeds with crashes after a sync. The other seeds keep their faults undisturbed.
 */
const SHARE = 0.25
/**
 * Maximum number of crashes per part of the fault period. With more, a protocol that syncs every
 * message would make no progress.
 */
const CRASHES_MAX = 3
/**
 * Number of parts of the fault period. Each gets its own crash budget, or the syncs at startup
 * would use it all.
 */
const PARTS = 8
/**
 * Possible delays from a disk sync to the crash. The shorter one crashes before the next write
 * begins. The longer one crashes after the save's last calls, but before the next sync ends.
 */
const DELAYS_MS = [0.001, 0.1]

/** In some seeds, crashes and restarts a process just after some of its disk syncs. */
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
