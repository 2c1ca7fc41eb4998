/**
 * Injects targeted faults into a run while it goes on, by the tactics of its seed. It knows no
 * field of a message.
 */
import type { Random } from '../../../common/base/seeded-random.ts'
import { isLibraryChannel } from '../../../common/model/channel.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { SentEvent } from '../../../node/recording/trace-event.ts'
import type { Route } from '../../simulation/envelopes/envelope-faults.ts'
import type { EnvelopeFault, TimedFault } from '../../simulation/faults/fault.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import { shuffled } from '../shared/random-choice.ts'
import type { Outages } from '../faults/outages.ts'
import type { Plan } from '../shared/plan.ts'
import type { Scenario } from '../scenario.ts'
import { TargetedFaults, type Hit } from './targeted-faults.ts'
import { rivalsOf, startMsOf, stepMsOf } from './arrange-plan.ts'
import { Heartbeats } from './novel-messages.ts'
import { Turnover } from './turnover.ts'
import { turnoverOf } from './turnover-tactics.ts'
import { recoveryStyleOf } from './recovery-style.ts'
import { isInRounds } from './rounds.ts'
import { targetSaves } from './saves.ts'
import { type Send, Sends } from './sends.ts'
import { targetStragglers } from './stragglers.ts'
import { targetSuccessors } from './successors.ts'
import { type Release, type Tactics, allowedKinds, crashKindOf, tacticsOf } from './tactics.ts'

/** A longer plan takes too long to shrink. */
const FAULTS_MAX = 500
/** A round is over when nothing has arrived for this many network delays. */
const QUIET_STEPS = 6
const ISOLATED_STEPS_MIN = 60
/** For so many sends after a stall or a trickle, another one is rare. */
const CALM_SENDS = 6
const RESTART_MS = 1
const HOLD_MS_MAX = 1_000
/**
 * If a protocol sends heartbeats, the period of faults has this many parts, and a bridge stands in
 * every second one. With four, a run of a few seconds has time for an election in each part.
 */
const BRIDGE_PARTS = 4

/** An envelope, or a copy, that waits for its moment. */
interface Hold {
  readonly hit: Hit
  readonly route: Route
  readonly release: Release
  dueMs: number
}

/** What a seed does to the messages of one name. */
interface NameTactics {
  readonly withhold: number
  readonly strike: number
}

/** What happens to the envelopes of a send to several nodes. */
interface SendFate {
  /** The receivers that get it; default: all. */
  readonly reached?: readonly Pid[]
  readonly isStalled?: boolean
  /** The sender ends as soon as this receiver has it. */
  readonly endsAt?: Pid | undefined
}

/** An envelope that the adversary has intercepted as it arrives, and may add faults to. */
interface Interception {
  readonly route: Route
  /** Draws whether a fault happens; less often for a frequent message. */
  chance(probability: number): boolean
  add(action: EnvelopeFault['action'], ms?: number, pid?: Pid): Hit
}

/**
 * Targets the saves and envelopes of a world with faults.
 *
 * @param faults receives the injected faults, in the form that a plan has
 */
export function targetSavesAndEnvelopes(
  world: SimWorld,
  scenario: Scenario,
  plan: Plan,
  faults: TimedFault[],
  outages: Outages,
): void {
  const targeted = new TargetedFaults(world, faults, plan.healedMs ?? plan.untilMs)
  const recoveryStyle = recoveryStyleOf(scenario, plan.seed)
  if (recoveryStyle === 'stragglers')
    return targetStragglers(world, scenario, plan, targeted, outages)
  if (recoveryStyle === 'successors') return targetSuccessors(world, scenario, plan, targeted)
  targetSaves(world, scenario, targeted)
  // Rounds have their own faults on envelopes.
  if (isInRounds(scenario, plan.seed)) return
  const style = turnoverOf(scenario, plan.seed)
  const turnover = style && new Turnover(world, scenario, plan, targeted, style)
  const sends = new Sends()
  const adversary = new Adversary(world, scenario, plan, targeted)
  world.trace.subscribe((event) => {
    turnover?.note(event)
    if (turnover?.isActive === true) return
    sends.note(event)
    if (event.type === 'sent') adversary.noteSent(event)
  })
  world.envelopes.targetedFaultsFor = (route) =>
    turnover?.isActive === true
      ? turnover.faultsFor(route)
      : adversary.faultsFor(route, sends.of(route), sends.kindOf(route))
}

class Adversary {
  readonly #world: SimWorld
  readonly #faults: TargetedFaults
  readonly #tactics: Tactics
  readonly #random: Random
  readonly #allowed: ReadonlySet<string>
  readonly #startMs: number
  readonly #endMs: number
  readonly #stepMs: number
  readonly #quietMs: number
  /** The side of each node but the bridge; empty without a bridge. */
  readonly #sides = new Map<Pid, number>()
  readonly #heartbeats = new Heartbeats()
  readonly #names = new Map<string, NameTactics>()
  /** The envelopes of each kind so far. An empty heartbeat and a message with entries may share a name. */
  readonly #counts = new Map<string, number>()
  readonly #fates = new Map<Send, SendFate>()
  /** Whom the last send of each node has missed, until the node gets an answer. */
  readonly #unanswered = new Map<Pid, readonly Pid[]>()
  /** When each node was last left out of a majority, and when it last got an answer. */
  readonly #missedMs = new Map<Pid, number>()
  readonly #answeredMs = new Map<Pid, number>()
  #calmSends = 0
  /** Until when the answers to a node are held. */
  readonly #stalledUntilMs = new Map<Pid, number>()
  #isolated: { readonly pid: Pid; readonly untilMs: number; readonly hears: boolean } | undefined
  #holds: Hold[] = []

  constructor(world: SimWorld, scenario: Scenario, plan: Plan, faults: TargetedFaults) {
    const { tactics, random } = tacticsOf(plan.seed)
    this.#world = world
    this.#faults = faults
    this.#tactics = tactics
    this.#random = random
    this.#allowed = allowedKinds(scenario)
    this.#startMs = startMsOf(plan, tactics)
    this.#endMs = plan.healedMs ?? plan.untilMs
    this.#stepMs = stepMsOf(scenario, plan)
    this.#quietMs = QUIET_STEPS * this.#stepMs
    if (!tactics.hasBridge) return
    // The rivals come first, so they are on different sides. The last node is the bridge.
    const rivals = rivalsOf(plan.commands, this.#startMs).flatMap(
      (at) => plan.commands[at]?.pid ?? [],
    )
    const pids = [
      ...new Set([...(rivals.length === 2 ? rivals : []), ...shuffled(random, world.pids)]),
    ]
    for (const [index, pid] of pids.slice(0, -1).entries()) this.#sides.set(pid, index % 2)
  }

  /** Looks for heartbeats among the application's messages. Only a bridge depends on them. */
  noteSent(event: SentEvent): void {
    if (!this.#tactics.hasBridge || this.#heartbeats.areSeen) return
    if (!isLibraryChannel(event.channel)) this.#heartbeats.note(event, false)
  }

  faultsFor(route: Route, send: Send | undefined, kind: string): readonly EnvelopeFault[] {
    const add = this.#faults.arrived(route)
    if (this.#world.nowMs < this.#startMs || this.#faults.count >= FAULTS_MAX) return []
    if (this.#isSettling()) return []
    const ofName = this.#tacticsFor(route.name)
    const count = (this.#counts.get(kind) ?? 0) + 1
    this.#counts.set(kind, count)
    const damping = Math.min(1, this.#tactics.undampedMax / count)
    const hits: Hit[] = []
    const interception: Interception = {
      route,
      chance: (probability) => probability > 0 && this.#random() < probability * damping,
      add: (...fault) => hits[hits.push(add(...fault)) - 1] as Hit,
    }
    const { from, to } = route
    if (send === undefined) this.#noteAnswer(to)
    const fate = send && this.#fateOf(send, interception)
    const isMissed = fate?.reached ? !fate.reached.includes(to) : this.#isIsolated(route)
    const isAnswerStalled = !send && this.#world.nowMs < (this.#stalledUntilMs.get(to) ?? 0)
    const isStruck = from !== to && interception.chance(ofName.strike)
    const victim = fate?.endsAt === to ? from : isStruck ? this.#victimOf(route) : undefined
    if (!this.#canHit(from, to)) this.#releaseHolds(route)
    else if (isMissed || this.#isAcrossBridge(route) || interception.chance(ofName.withhold))
      this.#withhold(interception)
    else if (fate?.isStalled || isAnswerStalled) this.#hold(interception, 'delay', 'after-round')
    // A receiver that is hit mostly gets the envelope afterwards, as a new process.
    else this.#letPass(interception, victim === to && this.#random() < 0.75 ? RESTART_MS + 2 : 0)
    if (victim !== undefined) this.#strike(interception, victim)
    return hits.map(({ fault }) => fault)
  }

  #tacticsFor(name: string): NameTactics {
    const { names, withhold, strike } = this.#tactics
    const draw = (probability: number): number => (this.#random() < names ? probability : 0)
    const tactics = this.#names.get(name) ?? {
      withhold: draw(withhold),
      strike: draw(strike),
    }
    this.#names.set(name, tactics)
    return tactics
  }

  #canHit(from: Pid, to: Pid): boolean {
    return from !== to || (this.#tactics.hitsSelf && this.#allowed.has('self'))
  }

  /** Decides about a send when its first envelope arrives. */
  #fateOf(send: Send, interception: Interception): SendFate {
    const fate = this.#fates.get(send) ?? this.#drawFate(send, interception)
    this.#fates.set(send, fate)
    return fate
  }

  #drawFate({ from, receivers }: Send, { chance }: Interception): SendFate {
    const { cut, stall, trickle, isolate, interrupt } = this.#tactics
    const { nowMs, pids } = this.#world
    const random = this.#random
    if (nowMs < (this.#isolated?.untilMs ?? 0)) return {}
    const targets = shuffled(random, receivers).filter((to) => this.#canHit(from, to))
    const peers = targets.filter((to) => to !== from)
    const some = (min: number): readonly Pid[] =>
      peers.slice(0, min + Math.floor(random() * (peers.length - min + (random() < 0.5 ? 1 : 0))))
    if (chance(isolate)) {
      const untilMs = nowMs + this.#logUniform(ISOLATED_STEPS_MIN * this.#stepMs, this.#endMs)
      this.#isolated = { pid: from, untilMs, hears: random() < 0.3 }
      return { reached: [from, ...some(0)] }
    }
    if (chance(interrupt)) {
      const reached = some(1)
      return { reached: random() < 0.5 ? [from, ...reached] : reached, endsAt: reached[0] }
    }
    const minority = Math.max(1, Math.floor((pids.length - 1) / 2))
    const followsAnswer = nowMs - (this.#answeredMs.get(from) ?? -Infinity) < this.#quietMs
    // The rounds after a stall or a trickle should mostly get through.
    const rarity = --this.#calmSends >= 0 ? 8 : 1
    if (chance(trickle / (followsAnswer ? rarity : 3 * rarity))) {
      this.#calmSends = CALM_SENDS
      const unreached = new Set(targets.slice(random() < 0.7 ? minority : 1))
      return { reached: receivers.filter((to) => !unreached.has(to)) }
    }
    if (chance(stall / rarity)) {
      this.#calmSends = CALM_SENDS
      // To hold the first send of a round would only begin the round later.
      if (followsAnswer) return { isStalled: true }
      this.#stalledUntilMs.set(from, nowMs + this.#quietMs)
      return {}
    }
    if (!chance(cut)) return {}
    // Mostly miss those who know the most, so that successive majorities overlap as little as they can.
    const sinceMissed = (pid: Pid): number => this.#missedMs.get(pid) ?? -1
    const order =
      random() < 0.85 ? targets.toSorted((a, b) => sinceMissed(a) - sinceMissed(b)) : targets
    const missed = order.slice(0, minority)
    this.#unanswered.set(from, missed)
    return { reached: receivers.filter((to) => !missed.includes(to)) }
  }

  /** Only a send that is answered makes a majority: an announcement does not. */
  #noteAnswer(to: Pid): void {
    const { nowMs } = this.#world
    this.#answeredMs.set(to, nowMs)
    for (const pid of this.#unanswered.get(to) ?? []) this.#missedMs.set(pid, nowMs)
    this.#unanswered.delete(to)
  }

  /**
   * Returns whether a seed with a bridge holds back its faults, so that all nodes hear the leader.
   * Behind a bridge that stands from the start, a node lacks the leader's entries and wins no election.
   */
  #isSettling(): boolean {
    const part = Math.floor((BRIDGE_PARTS * this.#world.nowMs) / this.#endMs)
    return this.#tactics.hasBridge && this.#heartbeats.areSeen && part % 2 === 0
  }

  #isAcrossBridge({ from, to }: Route): boolean {
    const sides = this.#sides
    return sides.has(from) && sides.has(to) && sides.get(from) !== sides.get(to)
  }

  #isIsolated({ from, to }: Route): boolean {
    const { pid, hears, untilMs = 0 } = this.#isolated ?? {}
    return this.#world.nowMs < untilMs && from !== to && (from === pid || (to === pid && !hears))
  }

  #withhold(interception: Interception): void {
    const canHold = this.#allowed.has('delay') || this.#allowed.has('reorder')
    if (this.#allowed.has('drop') && (!canHold || this.#random() < this.#tactics.drop))
      interception.add('drop')
    else this.#hold(interception, 'delay', this.#tactics.release)
  }

  #letPass(interception: Interception, minMs: number): void {
    const { jitter, duplicate, repeat } = this.#tactics
    const isOvertaken = this.#releaseHolds(interception.route)
    const jitterMs = Math.ceil(this.#random() * jitter * this.#stepMs)
    const lateMs = Math.max(minMs, jitterMs, Number(isOvertaken))
    if (lateMs > 0 && this.#allowed.has('delay')) interception.add('delay', lateMs)
    if (interception.chance(duplicate)) this.#hold(interception, 'duplicate', repeat)
  }

  #hold({ route, add }: Interception, action: 'delay' | 'duplicate', release: Release): void {
    const canDelay = this.#allowed.has('delay')
    const swaps =
      action === 'delay' &&
      this.#allowed.has('reorder') &&
      (!canDelay || (release === 'timed' && this.#random() < 0.1))
    if (swaps) return void add('reorder')
    if (!this.#allowed.has(action)) return
    // A late copy is out of order.
    if (release === 'at-once' || (!canDelay && !this.#allowed.has('reorder')))
      return void add(action)
    if (release === 'timed') {
      const isolatedMs = (this.#isolated?.untilMs ?? 0) - this.#world.nowMs
      return void add(action, Math.ceil(Math.max(0, isolatedMs) + this.#logUniform(2, HOLD_MS_MAX)))
    }
    const hit = add(action, Math.ceil(this.#endMs - this.#world.nowMs))
    this.#holds.push({ hit, route, release, dueMs: Infinity })
  }

  /** Lets held envelopes follow one that passes. @returns whether any is to arrive ahead of it */
  #releaseHolds({ to, name }: Route): boolean {
    const { nowMs } = this.#world
    const quietMs = this.#quietMs
    let isOvertaken = false
    this.#holds = this.#holds.filter((hold) => {
      const { hit, route, release } = hold
      if (hold.dueMs <= nowMs + 0.001) return false
      // What arrives soon after an envelope belongs to the same round.
      if (nowMs - hit.sinceMs < (release === 'after-round' ? quietMs / 2 : quietMs)) return true
      if (release === 'after-round') {
        hold.dueMs = this.#faults.release(hit, quietMs)
        return true
      }
      if (route.to !== to || route.name !== name) return true
      this.#faults.release(hit, 0.1)
      isOvertaken = true
      return false
    })
    return isOvertaken
  }

  #victimOf({ from, to }: Route): Pid | undefined {
    const { strikesSender, strikesBridgeOnly } = this.#tactics
    const pid = this.#random() < strikesSender ? from : to
    return strikesBridgeOnly && this.#sides.has(pid) ? undefined : pid
  }

  #strike({ add }: Interception, pid: Pid): void {
    const crash = crashKindOf(this.#allowed)
    const isLong = crash === undefined || this.#random() < this.#tactics.outage
    const pauses = isLong && this.#allowed.has('pause') && (!crash || this.#random() < 0.5)
    const ms = isLong ? Math.ceil(this.#logUniform(20, this.#endMs)) : RESTART_MS
    if (pauses || crash) add(pauses ? 'pause' : (crash as 'crash'), ms, pid)
  }

  #logUniform(min: number, max: number): number {
    return min * (Math.max(min, max) / min) ** this.#random()
  }
}
