/**
 * The `processFaults` that are injected during a run. They are targeted because a message is in
 * flight for about a millisecond, which a crash at a random time would hardly ever hit.
 */
import { seededRandom } from '../../../common/base/seeded-random.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { type TimedFault, crashLosing } from '../../simulation/faults/fault.ts'
import { messageName } from '../../simulation/envelopes/message-name.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import { shuffled } from '../shared/random-choice.ts'
import { DEFAULT_KINDS } from '../faults/chaos-options.ts'
import type { Plan } from '../shared/plan.ts'
import { longestFaultMsOf, processTacticsOf } from '../faults/process-faults.ts'
import type { Scenario } from '../scenario.ts'
import { TargetedFaults } from './targeted-faults.ts'
import { oneOfFrom } from '../shared/random-choice.ts'

const SEED_OFFSET = 61 * 2 ** 40
/**
 * Possible downtimes after a crash: a supervisor's quickest restart, an ordinary restart, or until
 * the faults end. `longestFaultMsOf` caps them.
 */
const DOWN_MS = [30, 300, Infinity]
/**
 * If a crash lets messages reach only one node, the probability of crashing that node too, at each
 * opportunity. It may then die as it passes them on.
 */
const RELAY_CHANCE = 0.5
/**
 * How much earlier an injected resume comes than the pause's own end. This is the time resolution
 * of targeted faults.
 */
const RESUME_LEAD_MS = 0.1

/**
 * Sets up targeted crashes and resumes in a simulation.
 * @param faults receives the injected faults, in the format of a plan
 */
export function targetProcesses(
  world: SimWorld,
  scenario: Scenario,
  plan: Plan,
  faults: TimedFault[],
): void {
  const targeted = new TargetedFaults(world, faults, plan.healedMs ?? plan.untilMs)
  const { hasCrashes, isInboxFirst } = processTacticsOf(scenario, plan.seed)
  const kinds = scenario.faults === false ? [] : (scenario.faults?.kinds ?? DEFAULT_KINDS)
  if (hasCrashes && kinds.includes('crash')) injectCrashes(world, scenario, plan, targeted)
  if (isInboxFirst) injectResumes(world, faults, targeted)
}

/**
 * Crashes up to three processes just after a send, an arrival or a link coming up. Their messages
 * in flight may be lost.
 */
function injectCrashes(
  world: SimWorld,
  scenario: Scenario,
  plan: Plan,
  targeted: TargetedFaults,
): void {
  const { spared } = scenario
  const downMsMax = Math.min(longestFaultMsOf(scenario), targeted.endMs)
  const random = seededRandom(plan.seed + SEED_OFFSET)
  const oneOf = oneOfFrom(random)
  const moment = oneOf('sent', 'sent', 'received')
  const commandMs = plan.commands[Math.floor(random() * plan.commands.length)]?.atMs ?? 0
  // Often begin later, or the startup messages would use up the crashes.
  let fromMs = oneOf(0, commandMs, commandMs, random() * targeted.endMs)
  // Wait until all late nodes have started, because `maxDown` does not include them.
  for (const { atMs, fault } of plan.faults)
    if (fault.type === 'restart' && fault.isLate) fromMs = Math.max(fromMs, atMs)
  let crashesLeft = oneOf(1, 2, 3)
  let relay: Pid | undefined
  const counts = new Map<string, number>()
  const maybeCrash = (pid: Pid, name: string): void => {
    if (crashesLeft === 0 || world.nowMs < fromMs || spared?.includes(pid)) return
    // Lower the probability for frequent messages, or heartbeats would attract every crash.
    const count = (counts.get(name) ?? plan.peers) + 1
    counts.set(name, count)
    if (random() >= (pid === relay ? RELAY_CHANCE : 1 / count)) return
    const others = shuffled(random, world.pids).filter((to) => to !== pid && world.alive(to))
    const reached = oneOf(0, 1, 1, Math.ceil(random() * others.length))
    const losing = others.slice(reached).sort((a, b) => a - b)
    relay = reached === 1 ? others[0] : undefined
    crashesLeft--
    fromMs = targeted.inject([crashLosing(pid, losing)], 0)
    targeted.inject([{ type: 'restart', pid }], Math.min(oneOf(...DOWN_MS), downMsMax))
  }
  const senders = new Set<Pid>()
  world.wholeTrace.subscribe((event) => {
    if (event.type === moment) {
      if (moment === 'sent') senders.add(event.pid)
      maybeCrash(event.pid, `${event.channel} ${messageName(event)}`)
    } else if (event.type === 'link' && event.state === 'up' && senders.has(event.pid)) {
      // Also crash when a link comes up, because messages that were queued for it leave only now.
      maybeCrash(event.pid, 'link')
    }
  })
}

/**
 * Ends a pause from a targeted envelope or call fault slightly early, with a resume that reads the
 * inbox first. The pause's own end would fire the timers first.
 */
function injectResumes(
  world: SimWorld,
  faults: readonly TimedFault[],
  targeted: TargetedFaults,
): void {
  let seen = 0
  world.trace.subscribe((event) => {
    if (event.type !== 'paused') return
    const { pid, atMs } = event
    for (const { fault } of faults.slice(seen)) {
      const isItsPause = 'action' in fault && fault.action === 'pause' && fault.pid === pid
      if (!isItsPause || fault.delay?.kind !== 'fixed') continue
      const resumeMs = Math.min(atMs + fault.delay.ms, targeted.endMs) - RESUME_LEAD_MS
      if (resumeMs > atMs)
        targeted.injectAt([{ type: 'resume', pid, isInboxFirst: true }], resumeMs)
    }
    seen = faults.length
  })
}
