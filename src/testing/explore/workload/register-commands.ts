/** Generates the reads and writes of one seed. */
import type { Random } from '../../../common/base/seeded-random.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { POSSIBLE_PIDS } from '../targeting/rounds.ts'
import { oneOfFrom } from '../shared/random-choice.ts'
import { shuffled } from '../shared/random-choice.ts'
import type { Plan, PlanCommand } from '../shared/plan.ts'

/** Range of the number of calls. Election bugs need a quiet log, and pipelining bugs a busy one. */
const CALLS_MIN = 3
const CALLS_MAX = 60

/**
 * Returns read and write commands, each with its call id as the argument. The last is a read after
 * the fault period.
 */
export function registerCommands(
  random: Random,
  plan: Plan,
  clients: readonly Pid[],
): readonly PlanCommand[] {
  const oneOf = oneOfFrom(random)
  const { untilMs, healedMs = untilMs, down = [] } = plan
  // Favor small workloads, because they are quick to run and to read.
  const count = Math.round(CALLS_MIN * (CALLS_MAX / CALLS_MIN) ** (random() ** 1.5))
  const [writes, bunching, gapMs] = [oneOf(0.4, 0.6, 0.8), oneOf(0, 0, 0.5, 0.9), oneOf(2, 10, 50)]
  const pids = shuffled(random, clients).slice(0, oneOf(1, 2, Infinity, Infinity, Infinity))
  let previousMs = random() * healedMs
  const times = Array.from({ length: count - 1 }, () => {
    previousMs = random() < bunching ? previousMs + random() * gapMs : random() * healedMs
    return Math.floor(previousMs % Math.max(1, healedMs))
  })
  const commands = times
    .sort((a, b) => a - b)
    .map((atMs, index) => {
      const name = index === 0 || random() < writes ? 'write' : 'read'
      const command = { atMs, pid: oneOf(...pids), name, args: index + 1 }
      POSSIBLE_PIDS.set(command, clients)
      return command
    })
  const pid = oneOf(...clients.filter((client) => !down.includes(client))) ?? oneOf(...clients)
  return [
    ...commands,
    { atMs: healedMs + Math.floor((untilMs - healedMs) / 10), pid, name: 'read', args: count },
  ]
}
