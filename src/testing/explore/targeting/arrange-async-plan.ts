/** Adjusts the plan of an async scenario, to interrupt a service while a command is half done. */
import { seededRandom } from '../../../common/base/seeded-random.ts'
import type { TimedFault } from '../../simulation/faults/fault.ts'
import { hasFakeFaults } from '../faults/default-faults.ts'
import type { Scenario } from '../scenario.ts'
import type { Plan } from '../shared/plan.ts'
import { allowedKinds } from './tactics.ts'

const SEED_OFFSET = 7 * 2 ** 40
const WORK_MS_MAX = 100

/**
 * In some seeds, moves commands into bursts, keeping their order, or crashes processes just after
 * some commands.
 */
export function arrangeAsyncPlan(scenario: Scenario, plan: Plan): Plan {
  const random = seededRandom(plan.seed + SEED_OFFSET)
  const oneOf = (...items: readonly number[]): number =>
    items[Math.floor(random() * items.length)] as number
  const { healedMs = plan.untilMs } = plan
  const [crowd, gapMs, strike] = [oneOf(0, 0.5, 0.8), oneOf(5, 30, 150), oneOf(0, 0, 0, 0.4)]
  let previousMs = Infinity
  const commands = !hasFakeFaults(scenario)
    ? plan.commands
    : plan.commands
        .toSorted((a, b) => a.atMs - b.atMs)
        .map((command) => {
          // Round to whole milliseconds, to keep the shrunk plan readable.
          const atMs = Math.ceil(command.atMs)
          const isMoved = random() < crowd && atMs < healedMs
          previousMs = isMoved ? Math.min(atMs, previousMs + Math.floor(random() * gapMs)) : atMs
          return { ...command, atMs: previousMs }
        })
  const crashes = commands.flatMap(({ atMs: commandMs, pid }): readonly TimedFault[] => {
    const atMs = Math.ceil(commandMs + WORK_MS_MAX ** random())
    if (random() >= strike || atMs >= healedMs || !allowedKinds(scenario).has('crash')) return []
    return [
      { atMs, fault: { type: 'crash', pid } },
      { atMs, fault: { type: 'restart', pid } },
    ]
  })
  return { ...plan, commands, faults: [...plan.faults, ...crashes] }
}
