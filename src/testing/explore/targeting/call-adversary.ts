/**
 * Injects targeted faults into the calls of fakes. It reads only a call's name and, for a statement
 * such as SQL, its words.
 *
 * A bug in a service needs one or two faults at the right call, and then a quiet period to show its
 * effect. So each seed picks a few kinds of faults, a few methods to apply them to, and a rate.
 */
import { defined } from '../../../common/base/defined.ts'
import { type Random, seededRandom } from '../../../common/base/seeded-random.ts'
import type { Passage } from '../../simulation/faults/call-faults.ts'
import { CALL_ACTIONS } from '../../simulation/faults/check-fault.ts'
import type { CallFault, TimedFault } from '../../simulation/faults/fault.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import { longestFaultMsOf } from '../faults/process-faults.ts'
import type { Scenario } from '../scenario.ts'
import type { Plan } from '../shared/plan.ts'
import { allowedKinds } from './tactics.ts'
import { Arrivals } from './targeted-faults.ts'

const SEED_OFFSET = 6 * 2 ** 40
/**
 * Number of targeted faults in a run at which calls get no more. A longer plan takes too long to
 * shrink.
 */
const FAULTS_MAX = 200
/**
 * Maximum duration of a fault that does not wait for a command. It exceeds the usual timeouts and
 * leases.
 */
const STALL_MS_MAX = 8_000
/**
 * Number of calls per kind (see `kindOf`) that get faults at the full rate. Later calls get fewer,
 * because polling would otherwise attract all the faults.
 */
const UNDAMPED_CALLS_MAX = 12

type Move = Pick<CallFault, 'action' | 'leg'>

const MOVES: readonly Move[] = [
  { action: 'fail', leg: 'call' },
  { action: 'lose', leg: 'answer' },
  { action: 'delay', leg: 'call' },
  { action: 'delay', leg: 'answer' },
  { action: 'delay', leg: 'callback' },
  { action: 'crash', leg: 'call' },
  { action: 'crash', leg: 'answer' },
  { action: 'pause', leg: 'answer' },
]

/**
 * Sets up targeted faults on the fakes of a simulation.
 * @param faults receives the injected faults, in the format of a plan
 */
export function targetCalls(
  world: SimWorld,
  scenario: Scenario,
  plan: Plan,
  faults: TimedFault[],
): void {
  const random = seededRandom(plan.seed + SEED_OFFSET)
  const oneOf = <T>(...items: readonly T[]): T => items[Math.floor(random() * items.length)] as T
  const possible = movesOf(scenario)
  const share = oneOf(0.2, 0.4, 0.7)
  const some = possible.filter(() => random() < share)
  const moves = some.length > 0 || possible.length === 0 ? some : [oneOf(...possible)]
  const [rate, reach] = oneOf([0.08, 1], [0.2, 1], [0.25, 0.5], [0.5, 0.35], [0.9, 0.2])
  const arrivals = new Arrivals()
  const longestMs = longestFaultMsOf(scenario)
  /**
   * For each pair of fault and kind of call: whether this seed targets it, and the number of such
   * calls so far.
   */
  const targets = new Map<string, { readonly isChosen: boolean; count: number }>()
  const isHit = ({ action, leg }: Move, passage: Passage): boolean => {
    if (leg !== passage.leg || passage.allowed?.includes(action) === false) return false
    const key = `${action} ${leg} ${kindOf(passage)}`
    const target = targets.get(key) ?? { isChosen: random() < reach, count: 0 }
    targets.set(key, target)
    const damping = Math.min(1, UNDAMPED_CALLS_MAX / ++target.count)
    // Halve the rate of crashes, because a process that keeps crashing makes no progress.
    return target.isChosen && random() < rate * damping * (action === 'crash' ? 0.5 : 1)
  }
  world.calls.targetedFaultsFor = (passage) => {
    const { leg, name, pid } = passage
    const { nowMs } = world
    const { atMs, nth } = arrivals.note(`${leg} ${name} ${pid}`, nowMs)
    const hits = faults.length < FAULTS_MAX ? moves.filter((move) => isHit(move, passage)) : []
    if (hits.length === 0) return []
    const { action } = oneOf(...hits)
    const ms = durationOf(action, random, plan, nowMs)
    const delay =
      ms === undefined ? undefined : ({ kind: 'fixed', ms: Math.min(ms, longestMs) } as const)
    const fault: CallFault = { type: 'call', action, leg, name, pid, ...defined({ nth, delay }) }
    faults.push({ atMs, fault })
    return [fault]
  }
}

function movesOf(scenario: Scenario): readonly Move[] {
  const { fakeFaults } = scenario
  const listed: readonly string[] = Array.isArray(fakeFaults) ? fakeFaults : CALL_ACTIONS
  const ofProcesses = allowedKinds(scenario)
  const isAllowed = (action: string): boolean =>
    (action !== 'crash' && action !== 'pause') || ofProcesses.has(action)
  return MOVES.filter(({ action }) => listed.includes(action) && isAllowed(action))
}

/**
 * Returns the kind of a call: its method name, plus any statement without its literals. One method
 * such as `query` may run many different statements.
 */
function kindOf({ name, args: [first] }: Passage): string {
  const isStatement = typeof first === 'string' && /^\s*[a-z]+\s+\S+\s+\S/i.test(first)
  return isStatement ? `${name} ${first.slice(0, 200).replaceAll(/'[^']*'|\d+/g, '')}` : name
}

function durationOf(
  action: CallFault['action'],
  random: Random,
  { commands }: Plan,
  nowMs: number,
): number | undefined {
  const between = (min: number, max: number): number => Math.ceil(min * (max / min) ** random())
  if (action === 'fail' || action === 'lose') return undefined
  if (action === 'crash') return random() < 0.7 ? between(1, 30) : between(30, STALL_MS_MAX)
  // Sometimes let the fault last until just after an upcoming command, so that the held work races
  // with that command.
  const later = commands.filter(({ atMs }) => atMs > nowMs).toSorted((a, b) => a.atMs - b.atMs)
  const rival = later[Math.floor(random() ** 2 * Math.min(3, later.length))]
  const choice = random()
  if (rival !== undefined && choice < 0.35) return Math.ceil(rival.atMs - nowMs) + between(5, 300)
  return choice < 0.7 && action === 'delay' ? between(10, 300) : between(300, STALL_MS_MAX)
}
