/**
 * The `processFaults` that are planned before a run: links that come up late, and pauses after
 * which a process reads its inbox before its timers fire.
 */
import { type Random, seededRandom } from '../../../common/base/seeded-random.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { TimedFault } from '../../simulation/faults/fault.ts'
import type { Scenario } from '../scenario.ts'
import type { Plan } from '../shared/plan.ts'
import { DEFAULT_KINDS } from './chaos-options.ts'
import { randomSplit } from './chaos.ts'
import { hasProcessFaults } from './default-faults.ts'
import { targetsOf } from './lasting-faults.ts'

const TACTICS_SEED_OFFSET = 53 * 2 ** 40
const LINKS_SEED_OFFSET = 59 * 2 ** 40
/**
 * The fraction of seeds with each fault. Links that come up late are the rarest, because little
 * else happens while they are down.
 */
const SHARES = { crashes: 0.5, lateLinks: 0.25, inboxFirst: 0.5 }
/**
 * With `envelopeFaults`, the fraction of seeds that may also get crashes or late links. It is low
 * because these disrupt the carefully timed message faults.
 */
const SHARE_BESIDE_STYLES = 1 / 3
/**
 * Maximum time by which a link comes up late. Real processes took up to about 3 s to resume traffic
 * after a partition.
 */
const LATE_MS_MAX = 3_000
/**
 * Maximum number of links that come up late at the start, or after one partition. It covers every
 * link between two halves of 16 nodes. Longer plans are too slow to run and shrink.
 */
const LATE_LINKS_MAX = 64

/** Which parts of `processFaults` a seed uses. */
interface ProcessTactics {
  readonly hasCrashes: boolean
  readonly hasLateLinks: boolean
  readonly isInboxFirst: boolean
}

export function processTacticsOf({ envelopeFaults }: Scenario, seed: number): ProcessTactics {
  const random = seededRandom(seed + TACTICS_SEED_OFFSET)
  const mayDisturb = !envelopeFaults || random() < SHARE_BESIDE_STYLES
  return {
    hasCrashes: mayDisturb && random() < SHARES.crashes,
    hasLateLinks: mayDisturb && random() < SHARES.lateLinks,
    isInboxFirst: random() < SHARES.inboxFirst,
  }
}

/**
 * Returns an upper bound on the duration of a default targeted fault. The factor is 4
 * because `durationMs` is a mean, and a link's random downtime averages a quarter of the maximum.
 */
export function longestFaultMsOf({ faults }: Scenario): number {
  return 4 * ((faults || {}).durationMs ?? Infinity)
}

/** Returns whether a cut or a partition may last until the heal, which a short `durationMs` rules out. */
export function mayLast(scenario: Scenario): boolean {
  return longestFaultMsOf(scenario) >= scenario.untilMs
}

/**
 * In some seeds, adds links that come up late, or makes resumed processes read their inbox before
 * their timers fire.
 */
export function withProcessFaults(scenario: Scenario, plan: Plan): Plan {
  const { faults: options = {} } = scenario
  if (!hasProcessFaults(scenario) || options === false) return plan
  const { hasLateLinks, isInboxFirst } = processTacticsOf(scenario, plan.seed)
  const faults = plan.faults.map(({ atMs, fault }) => ({
    atMs,
    fault: isInboxFirst && fault.type === 'resume' ? { ...fault, isInboxFirst } : fault,
  }))
  const { kinds = DEFAULT_KINDS } = options
  if (!hasLateLinks || !kinds.includes('cut')) return { ...plan, faults }
  const random = seededRandom(plan.seed + LINKS_SEED_OFFSET)
  const late = lateLinks(random, plan, Math.min(LATE_MS_MAX, longestFaultMsOf(scenario)))
  return { ...plan, faults: [...faults, ...late] }
}

/**
 * Keeps links between two groups of nodes cut, each for a random time, at the start and after each
 * partition heals.
 */
function* lateLinks(random: Random, plan: Plan, lateMsMax: number): Iterable<TimedFault> {
  const { healedMs = plan.untilMs } = plan
  const start: TimedFault = { atMs: 0, fault: { type: 'heal' } }
  let groups = randomSplit(random, targetsOf({}, plan))
  for (const { atMs, fault } of [start, ...plan.faults].sort((a, b) => a.atMs - b.atMs)) {
    if (fault.type === 'partition') groups = fault.groups
    if (fault.type !== 'heal') continue
    for (const [from, to] of linksAcross(groups)) {
      const lateMs = Math.floor(Math.min(lateMsMax, healedMs - atMs) * random() ** 3)
      if (lateMs <= 0) continue
      yield { atMs, fault: { type: 'cut', from, to, both: true } }
      yield { atMs: atMs + lateMs, fault: { type: 'restore', from, to, both: true } }
    }
    groups = []
  }
}

function linksAcross([left = [], right = []]: readonly (readonly Pid[])[]): [Pid, Pid][] {
  const links = left.flatMap((from) => right.map((to): [Pid, Pid] => [from, to]))
  return links.slice(0, LATE_LINKS_MAX)
}
