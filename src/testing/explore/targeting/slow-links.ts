/**
 * The fault styles for a protocol that relies on the delivery guarantees. They react to novel
 * (non-repeated) messages with real faults. A cut holds a message and all later ones on its path in
 * order, so that only messages on other paths overtake it, as in a real network.
 */
import { seededRandom } from '../../../common/base/seeded-random.ts'
import { isLibraryChannel } from '../../../common/model/channel.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import type { Fault } from '../../simulation/faults/fault.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import { longestFaultMsOf, mayLast, processTacticsOf } from '../faults/process-faults.ts'
import type { Scenario } from '../scenario.ts'
import type { Plan } from '../shared/plan.ts'
import { oneOfFrom, shuffled } from '../shared/random-choice.ts'
import { rivalsOf, stepMsOf } from './arrange-plan.ts'
import { SeenMessages, kindOf } from './novel-messages.ts'
import { allowedKinds, crashKindOf } from './tactics.ts'
import type { TargetedFaults } from './targeted-faults.ts'

const SEED_OFFSET = 97 * 2 ** 40
/** Number of targeted faults in a run at which these styles stop. A longer plan shrinks slowly. */
const FAULTS_MAX = 100
/** Number of messages per kind that get faults at the full rate. Later ones get fewer. */
const UNDAMPED_MESSAGES_MAX = 6

/** The faults of one seed. Numbers are probabilities. */
interface LinkTactics {
  /** Probability that the path of a message is cut for a while, just as the message leaves. */
  readonly hold?: number
  /** Probability that the receiver of a message is paused just before the message arrives. */
  readonly pause?: number
  /** Probability that a kind of message is chosen, so that its senders restart just after it. */
  readonly restart?: number
  /** Whether the link between two rivals stays cut. Only the other nodes then restart. */
  readonly hasBridge?: boolean
}

/** The styles, which are equally likely. Each has few kinds of faults, so that rounds still finish. */
const STYLES: readonly LinkTactics[] = [
  { hold: 0.3 },
  { hold: 0.5 },
  { pause: 0.25 },
  { restart: 0.3 },
  { hold: 0.3, restart: 0.3 },
  { hasBridge: true, restart: 0.7 },
  { hasBridge: true, hold: 0.3, restart: 0.3 },
]

/**
 * Chooses the style of a seed.
 * @param mayBridge whether a link may stay cut, which would disturb a later turnover style
 * @returns a function that injects the style's faults in reaction to each event of the trace
 */
export function targetLinks(
  world: SimWorld,
  scenario: Scenario,
  plan: Plan,
  targeted: TargetedFaults,
  mayBridge: boolean,
): (event: TraceEvent) => void {
  const random = seededRandom(plan.seed + SEED_OFFSET)
  const oneOf = oneOfFrom(random)
  const { hold = 0, pause = 0, restart = 0, hasBridge = false } = oneOf(...STYLES)
  const allowed = allowedKinds(scenario)
  const crash = crashKindOf(allowed)
  const stepMs = stepMsOf(scenario, plan)
  const { endMs } = targeted
  const resume = processTacticsOf(scenario, plan.seed).isInboxFirst
    ? { isInboxFirst: true as const }
    : {}
  // A fault outlasts a round, a timeout or most of the fault period.
  const longestMs = Math.min(oneOf(40 * stepMs, endMs / 4, endMs), longestFaultMsOf(scenario))
  const forAWhile = (begin: Fault, end: Fault): void => {
    targeted.inject([begin], 0)
    targeted.inject([end], longestMs * 10 ** -random())
  }
  const canBridge = mayBridge && mayLast(scenario) && allowed.has('cut') && world.pids.length > 2
  const sides =
    hasBridge && canBridge ? cutRivals(plan, shuffled(random, world.pids), targeted) : []
  const seen = new SeenMessages()
  const kinds = new Map<string, { readonly isFatal: boolean; count: number }>()
  return (event) => {
    if (event.type !== 'sent' || event.to === event.pid || isLibraryChannel(event.channel)) return
    const { pid, to, msg, atMs } = event
    if (atMs >= endMs || targeted.count >= FAULTS_MAX || !world.pids.includes(to)) return
    if (world.conditions.blocked(pid, to) || seen.note(pid, [to, msg]) === undefined) return
    const { kind } = kindOf(msg)
    const ofKind = kinds.get(kind) ?? { isFatal: random() < restart, count: 0 }
    kinds.set(kind, ofKind)
    const damping = Math.min(1, UNDAMPED_MESSAGES_MAX / ++ofKind.count)
    const chance = (probability: number): boolean => random() < probability * damping
    const path = { from: pid, to, both: false }
    if (allowed.has('one-way') && chance(hold))
      forAWhile({ type: 'cut', ...path }, { type: 'restore', ...path })
    if (allowed.has('pause') && chance(pause))
      forAWhile({ type: 'pause', pid: to }, { type: 'resume', pid: to, ...resume })
    if (crash === undefined || !ofKind.isFatal || sides.includes(pid) || !chance(0.7)) return
    // Restart the sender before a pending write is durable, or after the round has ended.
    targeted.inject(
      [
        { type: crash, pid },
        { type: 'restart', pid },
      ],
      oneOf(0, 0, 6) * stepMs,
    )
  }
}

/** Cuts the link between the nodes of two competing commands, or else the first two `pids`. */
function cutRivals({ commands }: Plan, pids: readonly Pid[], targeted: TargetedFaults): Pid[] {
  const rivals = rivalsOf(commands, 0).flatMap((at) => commands[at]?.pid ?? [])
  const [from = 0, to = 0] = new Set([...rivals, ...pids])
  targeted.inject([{ type: 'cut', from, to, both: true }], 0)
  return [from, to]
}
