/** The part of the tactics that is known before a run: the times of commands, and restarts. */
import type { Pid } from '../../../common/model/pid.ts'
import type { TimedFault } from '../../simulation/faults/fault.ts'
import type { Scenario } from '../scenario.ts'
import type { Plan, PlanCommand } from '../shared/plan.ts'
import { type Tactics, allowedKinds, crashKindOf, tacticsOf } from './tactics.ts'

/** Enough for a process to read its state before its command. */
const RESTART_LEAD_MS = 10

/** Moves commands closer together, in their order, and restarts processes just before some. */
export function arrangePlan(scenario: Scenario, plan: Plan): Plan {
  const { tactics, random } = tacticsOf(plan.seed)
  // Whole milliseconds keep the line of a shrunk plan readable.
  const sorted = plan.commands
    .map((command) => ({ ...command, atMs: Math.ceil(command.atMs) }))
    .toSorted((a, b) => a.atMs - b.atMs)
  const [first, second] = rivalsOf(sorted, startMsOf(plan, tactics))
  const gapMs = tactics.gap * stepMsOf(scenario, plan)
  // Commands that come after the faults have ended may be there to check the result.
  const isMovable = ({ atMs }: PlanCommand): boolean => atMs < (plan.healedMs ?? Infinity)
  let previousMs = Infinity
  const commands = sorted.map((command, index) => {
    const isRival = tactics.hasRivals && index > first && index <= second
    const isMoved = (isRival || random() < tactics.crowd) && isMovable(command)
    const nearMs = previousMs + Math.floor(random() * gapMs)
    previousMs = isMoved ? Math.min(command.atMs, nearMs) : command.atMs
    return { ...command, atMs: previousMs }
  })
  const type = crashKindOf(allowedKinds(scenario))
  const restarts = commands.filter(isMovable).flatMap((command): readonly TimedFault[] => {
    const atMs = command.atMs - RESTART_LEAD_MS
    if (type === undefined || atMs < 0 || random() >= tactics.amnesia) return []
    const all = Array.from({ length: plan.peers }, (_, index): Pid => index + 1)
    return (random() < 0.7 ? [command.pid] : all).flatMap((pid) => [
      { atMs, fault: { type, pid } },
      { atMs, fault: { type: 'restart', pid } },
    ])
  })
  return { ...plan, commands, faults: [...plan.faults, ...restarts] }
}

/** Returns the indexes of the first command from a time on, and of the next one for another node. */
export function rivalsOf(commands: readonly PlanCommand[], fromMs: number): [number, number] {
  const first = commands.findIndex(({ atMs }) => atMs >= fromMs)
  const isRival = ({ pid }: PlanCommand, index: number): boolean =>
    first >= 0 && index > first && pid !== commands[first]?.pid
  return [first, commands.findIndex(isRival)]
}

/** Returns when the tactics begin to apply. */
export function startMsOf({ healedMs, untilMs }: Plan, { start }: Tactics): number {
  return start * (healedMs ?? untilMs)
}

/** Returns the usual delay of the network, the unit of all times that the tactics choose. */
export function stepMsOf({ conditions }: Scenario, { delay = conditions?.delay }: Plan): number {
  if (delay === undefined) return 1
  if (delay.kind === 'uniform') return Math.max(1, (delay.fromMs + delay.toMs) / 2)
  return Math.max(1, delay.kind === 'fixed' ? delay.ms : delay.meanMs)
}
