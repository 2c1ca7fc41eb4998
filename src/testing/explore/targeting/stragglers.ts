/**
 * The fault style `stragglers`: delays messages while a node crashes and recovers. A node that
 * recovers from its peers learns only what has reached them, so it may contradict messages that are
 * still in flight (Michael et al., 2017).
 *
 * A run is a series of episodes. Each holds back the copies of a message and crashes a victim: the
 * sender, or a receiver that has replied. Once the victim has recovered, some receivers (the
 * witnesses) get their copies, and so know what the victim has forgotten. The other copies are held
 * until all faults end.
 */
import { seededRandom } from '../../../common/base/seeded-random.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import type { Route } from '../../simulation/envelopes/envelope-faults.ts'
import type { EnvelopeFault } from '../../simulation/faults/fault.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import { shuffled } from '../shared/random-choice.ts'
import { targetsOf } from '../faults/lasting-faults.ts'
import type { Outages } from '../faults/outages.ts'
import type { Plan } from '../shared/plan.ts'
import type { Scenario } from '../scenario.ts'
import type { TargetedFaults, Hit } from './targeted-faults.ts'
import { stepMsOf } from './arrange-plan.ts'
import { SeenMessages } from './novel-messages.ts'
import { ROUND_STEPS } from './rounds.ts'
import { type Send, Sends } from './sends.ts'
import { allowedKinds, crashKindOf } from './tactics.ts'
import { oneOfFrom } from '../shared/random-choice.ts'

const SEED_OFFSET = 71 * 2 ** 40
/**
 * Number of targeted faults in a run at which no new episode begins. A longer plan takes too long
 * to shrink.
 */
const FAULTS_MAX = 200
/**
 * How long before the next command a node's timer is fired early, in rounds. This leaves time for
 * two quick recoveries.
 */
const LEAD_ROUNDS = 2
/**
 * Factor on the probability that a message begins an episode, if its sender has lately sent only
 * repeats, such as heartbeats.
 */
const RARE = 0.02

interface Episode {
  readonly sender: Pid
  readonly victim: Pid
  readonly send: Send | undefined
  readonly held: { readonly to: Pid; readonly hit: Hit }[]
  /** When the episode ends unless its victim is down. Some messages never get a reply. */
  readonly deadlineMs: number
  /**
   * The victim's progress: waiting for the message, about to crash when its own next message
   * arrives, crashed, or restarted.
   */
  phase: 'awaiting' | 'speaking' | 'crashed' | 'restarted'
}

/**
 * The conditions under which the next episode (holding a message and crashing a node) may begin.
 */
interface Cue {
  readonly atMs: number
  /**
   * The next node to crash, if it sends within a round. Either its timer was fired early, or it has
   * just received a held message.
   */
  readonly actor?: Pid | undefined
  /**
   * The node that crashed previously, if `actor` received a message that was held during that
   * crash.
   */
  readonly former?: Pid
}

/** Injects the faults of a seed with the style `stragglers`. */
export function targetStragglers(
  world: SimWorld,
  scenario: Scenario,
  plan: Plan,
  faults: TargetedFaults,
  outages: Outages,
): void {
  const random = seededRandom(plan.seed + SEED_OFFSET)
  const oneOf = oneOfFrom(random)
  const allowed = allowedKinds(scenario)
  const type = crashKindOf(allowed) ?? 'crash'
  const stepMs = stepMsOf(scenario, plan)
  const roundMs = ROUND_STEPS * stepMs
  const odds = {
    hold: oneOf(0.2, 0.5, 1),
    sender: oneOf(0, 0.5, 1),
    timer: allowed.has('timeout') ? oneOf(0, 0.7, 1) : 0,
    chain: oneOf(0, 0.7, 1),
  }
  const commandTimes = plan.commands.map(({ atMs }) => atMs).sort((a, b) => a - b)
  const sends = new Sends()
  const seen = new SeenMessages()
  /** When each node last sent something that it had not sent before. */
  const novelMs = new Map<Pid, number>()
  let episode: Episode | undefined
  let cue = cueAfter(oneOf(0, roundMs, (random() * faults.endMs) / 2))
  world.trace.subscribe(note)
  world.envelopes.targetedFaultsFor = faultsFor

  /**
   * Returns the time until the first command that is at least `minMs` away, or `minMs` if there is
   * none.
   */
  function untilCommandMs(minMs: number): number {
    return commandTimes.map((atMs) => atMs - world.nowMs).find((ms) => ms >= minMs) ?? minMs
  }

  function cueAfter(restMs: number): Cue {
    const actor = oneOf(...targetsOf(scenario, plan))
    if (actor === undefined || random() >= odds.timer) return { atMs: world.nowMs + restMs }
    const leadMs = LEAD_ROUNDS * roundMs
    const inMs = untilCommandMs(restMs + leadMs) - leadMs
    const timeout = { type: 'timeout', pid: actor } as const
    // Fire a second timer, because the first may only start another, as in `debounceTime`.
    faults.inject([timeout], inMs + 2 * stepMs)
    return { actor, atMs: faults.inject([timeout], inMs) }
  }

  function note(event: TraceEvent): void {
    sends.note(event)
    if (event.type === 'sent' && seen.note(event.pid, event.msg)) novelMs.set(event.pid, event.atMs)
    if (event.type === 'started') seen.forget(event.pid)
    if (episode === undefined || event.atMs >= faults.endMs) return
    if (event.type === 'started' && event.pid === episode.victim) episode.phase = 'restarted'
    if (outages.isDown(episode.victim)) return
    if (episode.phase === 'restarted' || event.atMs > episode.deadlineMs) end(episode)
  }

  function faultsFor(route: Route): readonly EnvelopeFault[] {
    const add = faults.arrived(route)
    const { from, to } = route
    if (from === to && !allowed.has('self')) return []
    episode ??= begin(route)
    if (episode === undefined) return []
    const { sender, victim, send, held, phase } = episode
    if (phase === 'speaking' && from === victim && to !== victim) crash(episode)
    const isCopy =
      victim === sender ? from === sender && phase !== 'restarted' : sends.of(route) === send
    if (isCopy && to === victim && phase === 'awaiting') episode.phase = 'speaking'
    if (!isCopy || to === victim) return []
    const hit = add('delay', Math.ceil(faults.endMs - world.nowMs))
    held.push({ to, hit })
    return [hit.fault]
  }

  function begin(route: Route): Episode | undefined {
    const { nowMs } = world
    const sender = route.from
    if (nowMs < cue.atMs || faults.count >= FAULTS_MAX) return undefined
    if (cue.actor !== undefined && nowMs > cue.atMs + roundMs) cue = cueAfter(0)
    if (nowMs < cue.atMs) return undefined
    const isNovel = nowMs - (novelMs.get(sender) ?? -Infinity) < roundMs / 2
    const chance = cue.actor === undefined ? odds.hold : Number(sender === cue.actor)
    if (random() >= chance * (isNovel ? 1 : RARE)) return undefined
    const send = sends.of(route)
    const receivers = send?.receivers.filter((pid) => pid !== sender) ?? []
    const victims = sender === cue.actor || random() < odds.sender ? [sender] : receivers
    const victim = oneOf(...victims.filter((pid) => outages.allows({ type, pid })))
    if (victim === undefined) return undefined
    const phase = victim === sender ? 'speaking' : 'awaiting'
    return { sender, victim, send, held: [], deadlineMs: nowMs + roundMs, phase }
  }

  function crash(current: Episode): void {
    const { sender, victim } = current
    current.phase = 'crashed'
    faults.inject([{ type, pid: victim }], 0)
    // Restart after two network delays, when the victim's remaining messages have been held too.
    faults.inject([{ type: 'restart', pid: victim }], 2 * stepMs)
    // Sometimes isolate the sender, from which the recovering victim could otherwise learn what it
    // had replied before the crash.
    if (victim !== sender && oneOf(true, false)) isolate([sender], 0, roundMs)
  }

  function end({ victim, held }: Episode): void {
    episode = undefined
    const receivers = shuffled(random, [...new Set(held.map(({ to }) => to))])
    const count = oneOf(1, 1, Math.ceil(random() * receivers.length))
    // Prefer the previous victim as the receiver: it then gets replies to messages that it has
    // forgotten sending.
    const former = receivers.find((pid) => pid === cue.former)
    const witnesses = former === undefined ? receivers.slice(0, count) : [former]
    const isChained = former === undefined && random() < odds.chain
    // Let the other nodes serve a command without the witnesses (the receivers of held messages),
    // before or after the messages are released.
    const workMs = untilCommandMs(stepMs) + roundMs
    const isLate = !isChained && oneOf(true, false)
    for (const [index, { to, hit }] of held.entries())
      if (witnesses.includes(to)) faults.release(hit, (isLate ? workMs : stepMs) + index / 10)
    if (!isChained) isolate(witnesses, isLate ? 0 : roundMs / 2, workMs)
    cue = isChained
      ? { atMs: world.nowMs + stepMs, actor: witnesses[0], former: victim }
      : cueAfter(workMs + roundMs)
  }

  function isolate(pids: readonly Pid[], fromInMs: number, untilInMs: number): void {
    if (!allowed.has('drop') || pids.length === 0) return
    faults.inject([{ type: 'isolate', pids: pids.toSorted((a, b) => a - b) }], fromInMs)
    faults.inject([{ type: 'isolate', pids: [] }], untilInMs)
  }
}
