/** Aims crashes at the end of a save, which no message marks: the next save may be under way. */
import { seededRandom } from '../../../common/base/seeded-random.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import type { AimedFaults } from './aimed-faults.ts'
import { oneOfFrom } from './tactics.ts'

const SEED_OFFSET = 37 * 2 ** 40
/** The share of seeds with such crashes. The rest keep the faults of their style undisturbed. */
const SHARE = 0.25
/** More crashes would keep a protocol that saves every message from getting anywhere. */
const CRASHES_MAX = 3
/** Before the next write has begun, and after a save's last calls but before the next sync ends. */
const DELAYS_MS = [0.001, 0.1]

/** In some seeds, restarts a process just after some syncs of its disk. */
export function aimAtSaves(world: SimWorld, type: 'crash' | 'power-off', aimed: AimedFaults): void {
  const random = seededRandom(world.seed + SEED_OFFSET)
  if (random() >= SHARE) return
  const oneOf = oneOfFrom(random)
  const chance = oneOf(0.2, 0.2, 0.03)
  let left = CRASHES_MAX
  for (const pid of world.pids) {
    world.cluster.disks.of(pid).onSync = () => {
      if (random() >= chance || left-- <= 0) return
      const faults = [
        { type, pid },
        { type: 'restart', pid },
      ] as const
      aimed.injectAt(faults, world.nowMs + oneOf(...DELAYS_MS))
    }
  }
}
