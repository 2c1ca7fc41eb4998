/**
 * Implements `timingFaults`. Some seeds run in rounds, as in Twins (Bano et al., 2021): each
 * command may get a new leader and network partition. Timers are fired early, because a round is
 * too short for a real timeout.
 */
import { seededRandom } from '../../../common/base/seeded-random.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Fault, TimedFault } from '../../simulation/faults/fault.ts'
import { shuffled } from '../shared/random-choice.ts'
import { targetsOf } from '../faults/lasting-faults.ts'
import type { Plan, PlanCommand } from '../shared/plan.ts'
import type { Scenario } from '../scenario.ts'
import { stepMsOf } from './arrange-plan.ts'
import { recoveryStyleOf } from './recovery-style.ts'
import { allowedKinds, crashKindOf } from './tactics.ts'
import { oneOfFrom } from '../shared/random-choice.ts'

const SHARE_SEED_OFFSET = 23 * 2 ** 40
const ROUNDS_SEED_OFFSET = 29 * 2 ** 40
const STALL_SEED_OFFSET = 31 * 2 ** 40
/**
 * With `timingFaults`, the probability that a seed without a recovery style runs in rounds. The
 * other fault styles keep more than half of their seeds.
 */
const SHARE = 0.35
/**
 * Nominal length of a round, in network delays. It suffices to connect, or for two round trips with
 * their disk writes.
 */
export const ROUND_STEPS = 20
/** Number of rounds for a protocol without commands, such as an election. */
const EMPTY_ROUNDS = 8

/**
 * Maps a command to the nodes that it may be redirected to. Only `registerWorkload` creates such
 * commands.
 */
export const POSSIBLE_PIDS = new WeakMap<PlanCommand, readonly Pid[]>()

/**
 * Returns whether a seed runs in rounds, in which each command may get a new leader and partition.
 * The rounds replace the seed's random faults and envelope faults.
 */
export function isInRounds(scenario: Scenario, seed: number): boolean {
  const style = recoveryStyleOf(scenario, seed)
  if (style !== undefined) return style === 'comeback'
  return Boolean(scenario.timingFaults) && seededRandom(seed + SHARE_SEED_OFFSET)() < SHARE
}

/** Rewrites a plan so that each command in the fault period gets its own round, in order. */
export function arrangeRounds(scenario: Scenario, plan: Plan): Plan {
  const random = seededRandom(plan.seed + ROUNDS_SEED_OFFSET)
  const oneOf = oneOfFrom(random)
  const allowed = allowedKinds(scenario)
  const targets = targetsOf(scenario, plan)
  const { healedMs = plan.untilMs } = plan
  const crash = crashKindOf(allowed)
  const odds = {
    split: oneOf(0.3, 0.7, 1),
    timer: oneOf(0.3, 0.8, 1),
    loss: oneOf(0, 0, 0.3),
    crash: oneOf(0, 0, 0.2),
    rest: oneOf(0, 0.05, 0.2),
  }
  const faults: TimedFault[] = []
  let nowMs = 0
  let leader: Pid | undefined
  let former: Pid | undefined
  let isolated: readonly Pid[] = []
  const wait = (steps: number): void => void (nowMs += Math.ceil(steps * stepMsOf(scenario, plan)))
  const add = (fault: Fault): void => void (nowMs < healedMs && faults.push({ atMs: nowMs, fault }))
  const isolate = (pids: readonly Pid[]): void => {
    const sorted = pids.toSorted((a, b) => a - b)
    if (allowed.has('drop') && `${sorted}` !== `${isolated}`)
      add({ type: 'isolate', pids: (isolated = sorted) })
  }
  /**
   * Picks up to `max` nodes for one side of a partition, usually preferring the leader and avoiding
   * the former leader.
   */
  const sideOf = (pids: readonly Pid[], max: number): readonly Pid[] => {
    const rankOf = (pid: Pid): number => Number(pid === former) - Number(pid === leader)
    const order = shuffled(random, pids)
    const size = Math.min(max, oneOf(1, 1, max, max, Math.floor(random() * max)))
    return (random() < 0.85 ? order.toSorted((a, b) => rankOf(a) - rankOf(b)) : order).slice(
      0,
      size,
    )
  }
  const elect = (pid: Pid): void => {
    // Isolate only a minority, so that the candidate can win. Prefer to isolate the old leader, so
    // that the candidate learns as little as possible.
    if (isolated.length > 0 || random() < odds.split)
      isolate(
        sideOf(
          targets.filter((other) => other !== pid),
          (targets.length - 1) >> 1,
        ),
      )
    former = leader
    leader = pid
    // Sometimes fire the timer twice, because a node that has missed an election needs a second
    // attempt.
    for (let attempts = oneOf(1, 1, 2); attempts > 0 && allowed.has('timeout'); attempts--) {
      add({ type: 'timeout', pid })
      wait(oneOf(ROUND_STEPS, ROUND_STEPS, ROUND_STEPS, ROUND_STEPS, 2))
    }
  }
  /**
   * Adds the random faults of one round.
   * @returns the time of the round's command
   */
  const randomRound = (pid: Pid): number => {
    if (targets.includes(pid) && pid !== leader && (leader === undefined || random() < odds.timer))
      elect(pid)
    if (random() < odds.split) isolate(sideOf(targets, targets.length >> 1))
    const isLost = leader !== undefined && random() < odds.loss
    if (isLost) isolate([leader as Pid])
    const victim = crash !== undefined && random() < odds.crash ? oneOf(...targets) : undefined
    const isStalled = crash === 'power-off' && allowed.has('disk-stall') && random() < 0.5
    if (victim !== undefined && isStalled) add({ type: 'disk', pid: victim, action: 'stall' })
    const atMs = ++nowMs
    wait(ROUND_STEPS * oneOf(0.1, 0.25, 0.5, 1, 1, 2))
    if (isLost) isolate([])
    if (victim !== undefined && crash !== undefined) {
      restartOf(crash, victim, isStalled).forEach(add)
      wait(ROUND_STEPS / 2)
    }
    // Sometimes keep the partition until the protocol's own timers fire, especially with rival
    // leaders in two equal halves.
    const isTie = former !== undefined && 2 * isolated.length === targets.length
    if (nowMs < healedMs / 2 && random() < (isTie ? 0.7 : odds.rest))
      nowMs += Math.ceil(healedMs / 4)
    return atMs
  }
  const promote = (pid: Pid, attempts: number): void => {
    former = leader
    leader = pid
    for (let left = attempts; left > 0; left--) {
      add({ type: 'timeout', pid })
      wait(ROUND_STEPS)
    }
  }
  /**
   * Adds one of the three rounds of the `comeback` style. First a leader works in a minority. Then
   * its successor works in about half of the cluster. Finally the former leader returns in the
   * other half, which has missed that work.
   */
  const comebackRound = (pid: Pid): number => {
    const hasReturned = former !== undefined
    const isHeard = !isolated.includes(pid)
    if (!hasReturned && isHeard) {
      const candidates = targets.filter((other) => !isolated.includes(other))
      const successor = candidates.includes(pid) ? pid : oneOf(...candidates)
      if (successor === undefined) return ++nowMs
      const half = (targets.length + oneOf(0, 0, 1)) >> 1
      const size = leader === undefined ? oneOf(1, (targets.length - 1) >> 1) : half
      promote(successor, oneOf(1, 1, 2))
      const others = shuffled(random, targets).filter(
        (other) => other !== successor && other !== former,
      )
      isolate([successor, ...others].slice(0, Math.max(1, size)))
    }
    const atMs = ++nowMs
    wait(ROUND_STEPS)
    // Fire the former leader's timer repeatedly: the first may be a heartbeat, and its first
    // campaign may use a term that is taken.
    if (!hasReturned && former !== undefined) promote(former, oneOf(2, 3))
    if (hasReturned && isHeard) {
      leader = former = undefined
      isolate([])
      wait(ROUND_STEPS * oneOf(1, 5))
    }
    return atMs
  }
  const round = recoveryStyleOf(scenario, plan.seed) === 'comeback' ? comebackRound : randomRound
  wait(ROUND_STEPS)
  const sorted = plan.commands.toSorted((a, b) => a.atMs - b.atMs)
  const commands = sorted.map((command) => {
    if (command.atMs >= healedMs) return command
    const goesToLeader =
      leader !== undefined && POSSIBLE_PIDS.get(command)?.includes(leader) && random() < 0.6
    const pid = goesToLeader ? (leader as Pid) : command.pid
    return { ...command, pid, atMs: Math.min(round(pid), Math.ceil(healedMs) - 1) }
  })
  for (let left = commands.length === 0 ? EMPTY_ROUNDS : 0; left > 0; left--)
    round(oneOf(...targets))
  nowMs += oneOf(0, Math.ceil(healedMs / 4))
  isolate([])
  return { ...plan, faults, commands }
}

/**
 * In some seeds that do not run in rounds, stalls one or two disks at the time of some commands,
 * and then cuts the power of those nodes.
 */
export function withStalledDisks(scenario: Scenario, plan: Plan): Plan {
  const allowed = allowedKinds(scenario)
  if (!allowed.has('disk-stall') || !allowed.has('power-off')) return plan
  const random = seededRandom(plan.seed + STALL_SEED_OFFSET)
  const oneOf = oneOfFrom(random)
  const { commands, healedMs = plan.untilMs } = plan
  const share = oneOf(0, 0, 0, 0, 2) / commands.length
  const faults = commands.flatMap(({ atMs }): readonly TimedFault[] => {
    const endMs = atMs + Math.ceil(oneOf(1, 5) * ROUND_STEPS * stepMsOf(scenario, plan))
    if (random() >= share || endMs >= healedMs) return []
    return shuffled(random, targetsOf(scenario, plan))
      .slice(0, oneOf(1, 2))
      .flatMap((pid) => [
        { atMs, fault: { type: 'disk', pid, action: 'stall' } },
        ...restartOf('power-off', pid, true).map((fault) => ({ atMs: endMs, fault })),
      ])
  })
  return { ...plan, faults: [...plan.faults, ...faults] }
}

function restartOf(type: 'crash' | 'power-off', pid: Pid, isStalled: boolean): readonly Fault[] {
  const repair: readonly Fault[] = isStalled ? [{ type: 'disk', pid, action: 'run' }] : []
  return [{ type, pid }, ...repair, { type: 'restart', pid }]
}
