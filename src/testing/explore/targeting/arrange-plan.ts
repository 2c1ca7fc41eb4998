/** The part of a seed's `Tactics` that is planned before the run: command times and restarts. */
import type { Pid } from '../../../common/model/pid.ts'
import type { TimedFault } from '../../simulation/faults/fault.ts'
import type { Scenario } from '../scenario.ts'
import type { Plan, PlanCommand } from '../shared/plan.ts'
import { type Tactics, allowedKinds, crashKindOf, tacticsOf } from './tactics.ts'

/** How long before a command its process restarts: enough time to read its state. */
const RESTART_LEAD_MS = 10

/**
 * Depending on the seed, moves commands closer together, keeping their order, and restarts
 * processes just before some commands.
 */
export function arrangePlan(scenario: Scenario, plan: Plan): Plan {
  const { tactics, random } = tacticsOf(plan.seed)
  // Round to whole milliseconds, to keep the shrunk plan readable.
  const sorted = plan.commands
    .map((command) => ({ ...command, atMs: Math.ceil(command.atMs) }))
    .toSorted((a, b) => a.atMs - b.atMs)
  const [first, second] = rivalsOf(sorted, startMsOf(plan, tactics))
  const gapMs = tactics.gap * stepMsOf(scenario, plan)
  // Do not move commands that follow the fault period, because they may be there to check the
  // result.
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

/**
 * Returns the indexes of two competing commands: the first from `fromMs` on, and the next for a
 * different node.
 */
export function rivalsOf(commands: readonly PlanCommand[], fromMs: number): [number, number] {
  const first = commands.findIndex(({ atMs }) => atMs >= fromMs)
  const isRival = ({ pid }: PlanCommand, index: number): boolean =>
    first >= 0 && index > first && pid !== commands[first]?.pid
  return [first, commands.findIndex(isRival)]
}

/** Converts `Tactics.start` from a fraction of the fault period to milliseconds. */
export function startMsOf({ healedMs, untilMs }: Plan, { start }: Tactics): number {
  return start * (healedMs ?? untilMs)
}

/**
 * Returns the typical network delay, but at least 1 ms. Many targeted faults use it as their time
 * unit.
 */
export function stepMsOf({ conditions }: Scenario, { delay = conditions?.delay }: Plan): number {
  if (delay === undefined) return 1
  if (delay.kind === 'uniform') return Math.max(1, (delay.fromMs + delay.toMs) / 2)
  return Math.max(1, delay.kind === 'fixed' ? delay.ms : delay.meanMs)
}
