/**
 * The part of `processFaults` that injects targeted faults during a run. A message is on its way
 * for about a millisecond, so a crash at a random time hardly ever meets one.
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
/** A supervisor's quickest restart, an ordinary one, and none until the faults end. */
const DOWN_MS = [30, 300, Infinity]
/** The chance that the only receiver of a cut send dies too, as it passes the message on. */
const RELAY_CHANCE = 0.5
/** How long a resume comes before the one that it replaces: the resolution of targeted faults. */
const RESUME_LEAD_MS = 0.1

/**
 * Targets the processes of a world with faults.
 *
 * @param faults receives the injected faults, in the form that a plan has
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

/** Crashes up to three processes just after a send or an arrival, and loses some of what they sent. */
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
  // Without a later beginning, the messages of the start would use up the crashes.
  let fromMs = oneOf(0, commandMs, commandMs, random() * targeted.endMs)
  // `maxDown` does not count the nodes that have yet to start.
  for (const { atMs, fault } of plan.faults)
    if (fault.type === 'restart' && fault.isLate) fromMs = Math.max(fromMs, atMs)
  let crashesLeft = oneOf(1, 2, 3)
  let relay: Pid | undefined
  const counts = new Map<string, number>()
  const maybeCrash = (pid: Pid, name: string): void => {
    if (crashesLeft === 0 || world.nowMs < fromMs || spared?.includes(pid)) return
    // A frequent message is hit less often, or heartbeats would take every crash.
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
      // What was sent without a link, as at the start, leaves only now.
      maybeCrash(event.pid, 'link')
    }
  })
}

/**
 * Resumes a process just before the end of a pause that targets an envelope or a call, so that it
 * reads its inbox first. The end of the pause would run its timers first.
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
