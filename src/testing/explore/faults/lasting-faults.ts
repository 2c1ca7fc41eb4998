/**
 * Long-lasting faults: nodes that stay down, and outages so long that nodes give up on their peers.
 */
import { seededRandom } from '../../../common/base/seeded-random.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { TimedFault } from '../../simulation/faults/fault.ts'
import { oneOfFrom } from '../shared/random-choice.ts'
import { DEFAULT_KINDS } from './chaos-options.ts'
import { randomSplit } from './chaos.ts'
import { shuffled } from '../shared/random-choice.ts'
import type { Plan } from '../shared/plan.ts'
import type { Scenario } from '../scenario.ts'

const DOWN_SEED_OFFSET = 17 * 2 ** 40
const OUTAGE_SEED_OFFSET = 19 * 2 ** 40
/**
 * The fraction of seeds that get each of these faults. It is low because most bugs show only after
 * all nodes reconnect.
 */
const SHARE = 0.25
/**
 * Minimum length of a long outage. Topics lose messages after 10 s, and jobs get a second owner
 * after 12 s.
 */
const OUTAGE_MS = 15_000
/** Earliest start of an outage. By then the nodes have connected, so they have peers to lose. */
const MET_MS = 1_000
/** The shortest fault period that has room for a long outage. */
export const OUTAGE_ROOM_MS = MET_MS + OUTAGE_MS
/** Number of random start times from which the best is chosen for an outage. */
const STARTS = 8

/** Returns the pids of a plan, except the scenario's `spared` nodes. */
export function targetsOf({ spared }: Pick<Scenario, 'spared'>, { peers }: Plan): readonly Pid[] {
  return Array.from({ length: peers }, (_, index) => index + 1).filter(
    (pid) => !spared?.includes(pid),
  )
}

/** In some seeds, picks up to `staysDown` nodes that stay down or cut off from `healedMs` on. */
export function withNodesDown(scenario: Scenario, plan: Plan): Plan {
  const { staysDown = 0 } = scenario
  const random = seededRandom(plan.seed + DOWN_SEED_OFFSET)
  if (random() >= SHARE) return plan
  const count = random() < 0.75 ? staysDown : Math.ceil(random() * staysDown)
  const down = shuffled(random, targetsOf(scenario, plan))
    .slice(0, count)
    .sort((a, b) => a - b)
  return down.length === 0 ? plan : { ...plan, down, ...(random() < 0.5 && { isCutOff: true }) }
}

/**
 * Crashes the nodes of `plan.down` just before the last command, so the other nodes must serve it
 * alone. Does nothing with `isCutOff`, or if that command follows the fault period.
 */
export function withEarlyCrashes(plan: Plan): Plan {
  const { down, isCutOff, commands, healedMs = 0 } = plan
  const atMs = Math.floor(commands.reduce((last, command) => Math.max(last, command.atMs), -1))
  if (down === undefined || isCutOff || atMs < 0 || atMs >= healedMs) return plan
  const isComeback = ({ fault, atMs: ms }: TimedFault): boolean =>
    fault.type === 'restart' && ms >= atMs && down.includes(fault.pid)
  const crashes = down.map((pid): TimedFault => ({ atMs, fault: { type: 'crash', pid } }))
  return { ...plan, faults: [...plan.faults.filter((one) => !isComeback(one)), ...crashes] }
}

/** In some seeds, adds a long partition or pause, preferably with commands during and after it. */
export function withLongOutage(scenario: Scenario, plan: Plan): Plan {
  const { faults: options = {} } = scenario
  const { healedMs = 0, commands, peers } = plan
  if (
    options === false ||
    options.durationMs !== undefined ||
    healedMs < OUTAGE_ROOM_MS ||
    peers < 2
  )
    return plan
  const random = seededRandom(plan.seed + OUTAGE_SEED_OFFSET)
  const oneOf = oneOfFrom(random)
  const kinds = options.kinds ?? DEFAULT_KINDS
  const type = oneOf(
    ...(['partition', 'partition', 'pause'] as const).filter((kind) => kinds.includes(kind)),
  )
  const pid = oneOf(...targetsOf(scenario, plan))
  if (random() >= SHARE || type === undefined || (type === 'pause' && pid === undefined))
    return plan
  const roomMs = healedMs - OUTAGE_ROOM_MS
  const lengthMs = OUTAGE_MS + Math.floor(random() * Math.min(roomMs / 2, 2 * OUTAGE_MS))
  const hasCommand = (fromMs: number, toMs: number): number =>
    Number(commands.some(({ atMs }) => atMs >= fromMs && atMs < toMs))
  const scoreOf = (ms: number): number =>
    2 * hasCommand(ms, ms + lengthMs) + hasCommand(ms + lengthMs, Infinity)
  const fromMs = Array.from(
    { length: STARTS },
    () => MET_MS + Math.floor(random() * (healedMs - MET_MS - lengthMs)),
  ).reduce((best, ms) => (scoreOf(ms) > scoreOf(best) ? ms : best))
  const toMs = fromMs + lengthMs
  const outage: readonly TimedFault[] =
    type === 'pause'
      ? [
          { atMs: fromMs, fault: { type, pid } },
          { atMs: toMs, fault: { type: 'resume', pid } },
        ]
      : [
          { atMs: fromMs, fault: { type, groups: randomSplit(random, targetsOf({}, plan)) } },
          { atMs: toMs, fault: { type: 'heal' } },
        ]
  // Remove overlapping faults that would end the outage early, or wipe out the stale state that it
  // causes.
  const endingTypes = new Set([
    'crash',
    'power-off',
    ...(type === 'pause' ? ['pause', 'resume'] : ['partition', 'heal', 'cut', 'restore']),
  ])
  const others = plan.faults.filter(
    ({ atMs, fault }) => atMs < fromMs || atMs > toMs || !endingTypes.has(fault.type),
  )
  return { ...plan, faults: [...others, ...outage].sort((a, b) => a.atMs - b.atMs) }
}
