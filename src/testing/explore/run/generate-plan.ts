/** Generates the plan of a seed. */
import type { Plan } from '../shared/plan.ts'
import type { Scenario } from '../scenario.ts'
import { arrangeAsyncPlan } from '../targeting/arrange-async-plan.ts'
import { arrangePlan } from '../targeting/arrange-plan.ts'
import { recoveryStyleOf } from '../targeting/recovery-style.ts'
import { SKEW, chaos } from '../faults/chaos.ts'
import { everyMsOf, hasStyle } from '../faults/default-faults.ts'
import type { Delay } from '../../simulation/faults/fault.ts'
import { type Random, seededRandom } from '../../../common/base/seeded-random.ts'
import { arrangeRounds, isInRounds, withStalledDisks } from '../targeting/rounds.ts'
import { withEarlyCrashes, withLongOutage, withNodesDown } from '../faults/lasting-faults.ts'
import { withProcessFaults } from '../faults/process-faults.ts'

/** Added to the seed, so that generating a plan and running it use different random numbers. */
const PLAN_SEED_OFFSET = 2 ** 40

/** Gives delays their own random sequence, so that a seed has the same faults with any delay. */
const DELAY_SEED_OFFSET = 3 * PLAN_SEED_OFFSET
const UNIFORM_MS_MAX = 80
const EXPONENTIAL_MS_MAX = 30

/**
 * Picks the network delay: undefined (1 ms) for half of the seeds, or else random per frame, from a
 * few to tens of milliseconds.
 *
 * Both are needed. With a 1 ms delay, many race windows are only 1 ms wide. With long delays,
 * little happens between two faults. A constant delay of 0 is never picked: a correct protocol that
 * always answers at once would stop virtual time.
 */
function baseDelay(random: Random): Delay | undefined {
  const choice = random()
  // Log-uniform, so that each order of magnitude is equally likely.
  const upTo = (maxMs: number): number => Math.ceil(maxMs ** random())
  if (choice < 0.5) return undefined
  if (choice < 0.85) return { kind: 'uniform', fromMs: 0, toMs: upTo(UNIFORM_MS_MAX) }
  return { kind: 'exponential', meanMs: upTo(EXPONENTIAL_MS_MAX) }
}

const DRIFT_SEED_OFFSET = 11 * PLAN_SEED_OFFSET

/**
 * Picks each node's clock rate, in two thirds of the seeds if `skew` faults are enabled. The rates
 * are mostly at the limits. A lease margin that is too small shows only if one clock runs as fast
 * as allowed, and another as slowly, for a whole lease.
 */
function driftOf({ faults, spared }: Scenario, seed: number, peers: number): number[] | undefined {
  if (!faults || faults.kinds?.includes('skew') !== true) return undefined
  const random = seededRandom(seed + DRIFT_SEED_OFFSET)
  const choice = random()
  if (choice < 1 / 3) return undefined
  const share = (): number =>
    choice < 0.85 ? (random() < 0.5 ? -1 : 1) : Math.round(20 * random() - 10) / 10
  const rates = Array.from({ length: peers }, (_, index) =>
    spared?.includes(index + 1) ? 1 : Number((1 + share() * (faults.skew ?? SKEW)).toFixed(9)),
  )
  return rates.every((rate) => rate === 1) ? undefined : rates
}

/** Generates the plan of a seed: the same scenario and seed give the same plan. */
export function generatePlan(scenario: Scenario, seed: number): Plan {
  const { untilMs, faults = {}, conditions } = scenario
  const random = seededRandom(seed + PLAN_SEED_OFFSET)
  const [min, max] = peerRange(scenario)
  const peers = min + Math.floor(random() * (max - min + 1))
  const healedMs = Math.max(0, untilMs - (scenario.recoveryMs ?? Math.ceil(untilMs / 3)))
  const delayRandom = seededRandom(seed + DELAY_SEED_OFFSET)
  // In a style, prefer a constant network delay. Its faults add their own delays, and
  // are easier to time on a steady network.
  const hasRounds = isInRounds(scenario, seed)
  const isOnlyTargeted = !hasRounds && recoveryStyleOf(scenario, seed) !== undefined
  const isSteady =
    hasRounds || isOnlyTargeted || (hasStyle(scenario, { seed, faults: [] }) && delayRandom() < 0.7)
  const delay = conditions?.delay === undefined && !isSteady ? baseDelay(delayRandom) : undefined
  const normal = { ...conditions, ...(delay === undefined ? {} : { delay }) }
  const generated =
    faults === false
      ? []
      : chaos(random, {
          conditions: normal,
          ...faults,
          everyMs: faults.everyMs ?? everyMsOf(scenario, seed),
          peers,
          untilMs: healedMs,
        })
  const drift = driftOf(scenario, seed, peers)
  const plan = withNodesDown(scenario, {
    seed,
    peers,
    untilMs,
    healedMs,
    ...(delay === undefined ? {} : { delay }),
    ...(drift === undefined ? {} : { drift }),
    faults:
      drift === undefined ? generated : generated.filter(({ fault }) => fault.type !== 'skew'),
    commands: [],
  })
  const commanded = { ...plan, commands: scenario.commands?.(random, plan) ?? [] }
  if (isOnlyTargeted) return { ...commanded, faults: [] }
  if (hasRounds) return withProcessFaults(scenario, arrangeRounds(scenario, commanded))
  let arranged: Plan = commanded
  if (hasStyle(scenario, plan))
    arranged = withStalledDisks(scenario, arrangePlan(scenario, arranged))
  if (scenario.async === true) arranged = arrangeAsyncPlan(scenario, arranged)
  return withProcessFaults(scenario, withEarlyCrashes(withLongOutage(scenario, arranged)))
}

/**
 * Returns the minimum number of nodes that shrinking must keep. The default is the smallest `peers`,
 * because even a correct protocol may fail with fewer nodes than it was written for.
 */
export function minPeersOf(scenario: Scenario): number {
  // With `staysDown`, a smaller cluster might have no majority left.
  if (scenario.staysDown) return Math.max(scenario.minPeers ?? 0, peerRange(scenario)[0])
  return scenario.minPeers ?? peerRange(scenario)[0]
}

/** Minimum length of the fault period in a small plan. */
const FAULTS_MS_MIN = 100

/** Generates a plan that may have fewer nodes and less time than the scenario. */
export function generateSmallPlan(scenario: Scenario, seed: number): Plan {
  const { untilMs } = scenario
  const maxPeers = peerRange(scenario)[1]
  const minPeers = Math.min(maxPeers, minPeersOf(scenario))
  const recoveryMs = scenario.recoveryMs ?? Math.ceil(untilMs / 3)
  const random = seededRandom(seed + 2 * PLAN_SEED_OFFSET)
  const maxRatio = Math.max(1, (untilMs - recoveryMs) / FAULTS_MS_MIN)
  const faultsMs = Math.ceil(FAULTS_MS_MIN * maxRatio ** random())
  const peerCount = minPeers + Math.floor(random() * (maxPeers - minPeers + 1))
  const plan = generatePlan(
    { ...scenario, peers: peerCount, untilMs: faultsMs + recoveryMs, recoveryMs },
    seed,
  )
  // Drop faults and commands for missing nodes, because a scenario's fixed commands may assume the
  // full cluster.
  return {
    ...plan,
    faults: plan.faults.filter(({ fault }) => !('pid' in fault) || Number(fault.pid) <= peerCount),
    commands: plan.commands.filter(({ pid }) => pid <= peerCount),
  }
}

/**
 * Generates a plan for shrinking, with the scenario's default network delay. Unless the seed runs
 * in rounds, it also clears `faults` and usually moves commands earlier. New plans are needed
 * because a failure with several elections shrinks badly: any change moves their timeouts.
 * @param endsAtHeal ends the run when the fault period ends
 */
export function generateCalmPlan(scenario: Scenario, seed: number, endsAtHeal: boolean): Plan {
  const { delay: _, ...plan } = generatePlan(scenario, seed)
  const { healedMs = plan.untilMs } = plan
  if (isInRounds(scenario, seed)) return { ...plan, untilMs: endsAtHeal ? healedMs : plan.untilMs }
  const speedup = 2 ** (seed % 4)
  const commands = plan.commands.map((command) =>
    command.atMs < healedMs ? { ...command, atMs: Math.ceil(command.atMs / speedup) } : command,
  )
  return { ...plan, untilMs: endsAtHeal ? healedMs : plan.untilMs, faults: [], commands }
}

function peerRange({ peers }: Scenario): readonly [number, number] {
  return typeof peers === 'number' ? [peers, peers] : peers
}
