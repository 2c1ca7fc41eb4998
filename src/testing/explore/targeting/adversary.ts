/**
 * Injects targeted faults during a run, following the seed's `Tactics`. It relies on no specific
 * message field.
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
import { longestFaultMsOf } from '../faults/process-faults.ts'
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
import { targetLinks } from './slow-links.ts'
import { targetStragglers } from './stragglers.ts'
import { targetSuccessors } from './successors.ts'
import { type Release, type Tactics, allowedKinds, crashKindOf, tacticsOf } from './tactics.ts'

/**
 * Number of targeted faults in a run at which this adversary stops. A longer plan takes too long to
 * shrink.
 */
const FAULTS_MAX = 500
/** A protocol round is considered over after this many network delays without an arrival. */
const QUIET_STEPS = 6
const ISOLATED_STEPS_MIN = 60
/**
 * Number of broadcasts for which `stall` and `trickle` faults (see `Tactics`) stay rare after one
 * of them has occurred.
 */
const CALM_SENDS = 6
const RESTART_MS = 1
const HOLD_MS_MAX = 1_000
/**
 * Number of parts of the fault period in a `hasBridge` seed, if the protocol sends heartbeats. The
 * partition applies only in every second part. With four parts, a run of a few seconds has time for
 * an election in each.
 */
const BRIDGE_PARTS = 4

/** An envelope or a duplicate that is held back until its `release` condition is met. */
interface Hold {
  readonly hit: Hit
  readonly route: Route
  readonly release: Release
  dueMs: number
}

/** The fault probabilities for all messages with the same name. */
interface NameTactics {
  readonly withhold: number
  readonly strike: number
}

/** What happens to the envelopes of one broadcast. */
interface SendFate {
  /**
   * The receivers that get the message. For the others, it is dropped or delayed where allowed.
   * Default: all.
   */
  readonly reached?: readonly Pid[]
  readonly isStalled?: boolean
  /** The receiver at whose delivery the sender is crashed or paused. */
  readonly endsAt?: Pid | undefined
}

/** An arriving envelope to which the adversary may add faults. */
interface Interception {
  readonly route: Route
  /** Decides at random whether a fault happens. Frequent messages get a lower probability. */
  chance(probability: number): boolean
  add(action: EnvelopeFault['action'], ms?: number, pid?: Pid): Hit
}

/**
 * Sets up targeted faults on the envelopes and disk syncs of a simulation.
 * @param faults receives the injected faults, in the format of a plan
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
  // A seed that runs in rounds (see `rounds.ts`) already has its network faults in the plan.
  if (isInRounds(scenario, plan.seed)) return
  const style = turnoverOf(scenario, plan.seed)
  const turnover = style && new Turnover(world, scenario, plan, targeted, style)
  if (!scenario.envelopeFaults) {
    const note = targetLinks(world, scenario, plan, targeted, turnover === undefined)
    world.wholeTrace.subscribe((event) => {
      turnover?.note(event)
      if (turnover?.isActive !== true) note(event)
    })
    return
  }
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
  readonly #longestMs: number
  readonly #endMs: number
  readonly #stepMs: number
  readonly #quietMs: number
  /**
   * Maps each node to its side of the partition, except the bridge node that reaches both. Empty
   * unless `hasBridge`.
   */
  readonly #sides = new Map<Pid, number>()
  readonly #heartbeats = new Heartbeats()
  readonly #names = new Map<string, NameTactics>()
  /**
   * Number of envelopes so far, keyed by kind. Names are too coarse: an empty heartbeat and a
   * message with entries may share one.
   */
  readonly #counts = new Map<string, number>()
  readonly #fates = new Map<Send, SendFate>()
  /**
   * Maps each node to the receivers that its last `cut` broadcast skipped (see `Tactics`). The
   * entry is removed when the node gets a reply.
   */
  readonly #unanswered = new Map<Pid, readonly Pid[]>()
  /** When each node was last left out of a majority, and when it last got a reply. */
  readonly #missedMs = new Map<Pid, number>()
  readonly #answeredMs = new Map<Pid, number>()
  #calmSends = 0
  /** Maps each node to the time until which replies to it are held back. */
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
    this.#longestMs = longestFaultMsOf(scenario)
    this.#startMs = startMsOf(plan, tactics)
    this.#endMs = plan.healedMs ?? plan.untilMs
    this.#stepMs = stepMsOf(scenario, plan)
    this.#quietMs = QUIET_STEPS * this.#stepMs
    if (!tactics.hasBridge) return
    // Put the nodes of the two competing commands on different sides. The last node in the list is
    // the bridge, which reaches both sides.
    const rivals = rivalsOf(plan.commands, this.#startMs).flatMap(
      (at) => plan.commands[at]?.pid ?? [],
    )
    const pids = [
      ...new Set([...(rivals.length === 2 ? rivals : []), ...shuffled(random, world.pids)]),
    ]
    for (const [index, pid] of pids.slice(0, -1).entries()) this.#sides.set(pid, index % 2)
  }

  /** Looks for heartbeats among the application's messages. Only `hasBridge` seeds need them. */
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
    // If the receiver is about to be crashed or paused, usually delay the envelope until a quick
    // restart would be over.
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

  /** Returns the fate of a broadcast, which is chosen when its first envelope arrives. */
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
    // Make `stall` and `trickle` faults rare just after one, so that the next rounds mostly
    // succeed.
    const rarity = --this.#calmSends >= 0 ? 8 : 1
    if (chance(trickle / (followsAnswer ? rarity : 3 * rarity))) {
      this.#calmSends = CALM_SENDS
      const unreached = new Set(targets.slice(random() < 0.7 ? minority : 1))
      return { reached: receivers.filter((to) => !unreached.has(to)) }
    }
    if (chance(stall / rarity)) {
      this.#calmSends = CALM_SENDS
      // Hold a broadcast only in the middle of a round. Holding the first would merely delay the
      // round, so hold its replies instead.
      if (followsAnswer) return { isStalled: true }
      this.#stalledUntilMs.set(from, nowMs + this.#quietMs)
      return {}
    }
    if (!chance(cut)) return {}
    // Usually skip the most up-to-date nodes, so that successive majorities overlap as little as
    // possible.
    const sinceMissed = (pid: Pid): number => this.#missedMs.get(pid) ?? -1
    const order =
      random() < 0.85 ? targets.toSorted((a, b) => sinceMissed(a) - sinceMissed(b)) : targets
    const missed = order.slice(0, minority)
    this.#unanswered.set(from, missed)
    return { reached: receivers.filter((to) => !missed.includes(to)) }
  }

  /**
   * Records a reply to a node, meaning any envelope that is not part of a broadcast. Only a
   * broadcast that gets replies forms a majority, so only now are the nodes that it skipped marked
   * as left out.
   */
  #noteAnswer(to: Pid): void {
    const { nowMs } = this.#world
    this.#answeredMs.set(to, nowMs)
    for (const pid of this.#unanswered.get(to) ?? []) this.#missedMs.set(pid, nowMs)
    this.#unanswered.delete(to)
  }

  /**
   * Returns whether the partition of a `hasBridge` seed and its other envelope faults are
   * suspended, so that all nodes catch up with the leader. Otherwise, a node that is partitioned
   * from the start would lack the leader's entries, and win no election.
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
    // Deliver a duplicate at once if neither `delay` nor `reorder` is allowed, because a late copy
    // is out of order.
    if (release === 'at-once' || (!canDelay && !this.#allowed.has('reorder')))
      return void add(action)
    if (release === 'timed') {
      const isolatedMs = (this.#isolated?.untilMs ?? 0) - this.#world.nowMs
      return void add(action, Math.ceil(Math.max(0, isolatedMs) + this.#logUniform(2, HOLD_MS_MAX)))
    }
    const hit = add(action, Math.ceil(this.#endMs - this.#world.nowMs))
    this.#holds.push({ hit, route, release, dueMs: Infinity })
  }

  /**
   * Releases the held envelopes that were waiting for an envelope such as this one.
   * @returns whether any of them must arrive ahead of it
   */
  #releaseHolds({ to, name }: Route): boolean {
    const { nowMs } = this.#world
    const quietMs = this.#quietMs
    let isOvertaken = false
    this.#holds = this.#holds.filter((hold) => {
      const { hit, route, release } = hold
      if (hold.dueMs <= nowMs + 0.001) return false
      // Keep holding: an envelope that arrives this soon belongs to the same protocol round.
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
    if (pauses || crash)
      add(pauses ? 'pause' : (crash as 'crash'), Math.min(ms, this.#longestMs), pid)
  }

  #logUniform(min: number, max: number): number {
    return min * (Math.max(min, max) / min) ** this.#random()
  }
}
