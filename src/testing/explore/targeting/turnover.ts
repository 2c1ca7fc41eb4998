/**
 * Forces leader changes by moving an isolation from node to node, triggered by novel (non-repeated)
 * messages.
 */
import type { Random } from '../../../common/base/seeded-random.ts'
import { isLibraryChannel } from '../../../common/model/channel.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { SentEvent, TraceEvent } from '../../../node/recording/trace-event.ts'
import type { Route } from '../../simulation/envelopes/envelope-faults.ts'
import type { EnvelopeFault, Fault } from '../../simulation/faults/fault.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import { shuffled } from '../shared/random-choice.ts'
import type { Plan } from '../shared/plan.ts'
import type { Scenario } from '../scenario.ts'
import type { TargetedFaults, Hit } from './targeted-faults.ts'
import { stepMsOf } from './arrange-plan.ts'
import { Heartbeats, type NovelMessage, SeenMessages, kindOf } from './novel-messages.ts'
import { allowedKinds, crashKindOf } from './tactics.ts'
import { type OneOf, oneOfFrom } from '../shared/random-choice.ts'
import type { Moment, TurnoverTactics } from './turnover-tactics.ts'

/**
 * Number of targeted faults in a run at which the isolation stops moving. A longer plan takes too
 * long to shrink.
 */
const FAULTS_MAX = 200
/** Maximum length of a round trip with a disk write at each end, in network delays. */
const ROUND_STEPS = 10
/**
 * Number of novel (non-repeated) messages per kind that trigger faults at the full rate. Later ones
 * trigger fewer.
 */
const UNDAMPED_MESSAGES_MAX = 24
/** Probability that a novel (non-repeated) message triggers a fault if no tactic selects it. */
const RARE = 0.02
const STEPS: Readonly<Record<Moment, number>> = {
  unheard: 0,
  unanswered: 1.5,
  answered: ROUND_STEPS,
}

/** A reply or its duplicate, held until its receiver sends another request of the same kind. */
interface Echo {
  readonly hit: Hit
  readonly to: Pid
  readonly request: string
}

/** Injects the faults of a seed that has a turnover style. */
export class Turnover {
  /** Whether this class has taken over fault injection from the seed's ordinary `Tactics`. */
  isActive: boolean
  readonly #heartbeats = new Heartbeats()
  readonly #world: SimWorld
  readonly #faults: TargetedFaults
  readonly #tactics: TurnoverTactics
  readonly #random: Random
  readonly #oneOf: OneOf
  readonly #allowed: ReadonlySet<string>
  readonly #targets: readonly Pid[]
  readonly #stepMs: number
  readonly #endMs: number
  readonly #seen = new SeenMessages()
  readonly #kinds = new Map<string, { readonly fatal: number | undefined; count: number }>()
  /** The time before which `#react` must not move the isolation again. */
  #busyUntilMs = 0
  /**
   * The last envelope received on each path. `#requests` maps each reply that may become an `Echo`
   * to the kind of its request.
   */
  readonly #heard = new Map<string, { readonly msg: unknown; readonly atMs: number }>()
  readonly #requests = new Map<string, string>()
  #echoes: readonly Echo[] = []

  constructor(
    world: SimWorld,
    scenario: Scenario,
    plan: Plan,
    faults: TargetedFaults,
    { tactics, random }: { readonly tactics: TurnoverTactics; readonly random: Random },
  ) {
    this.#world = world
    this.#faults = faults
    this.#tactics = tactics
    this.#random = random
    this.#oneOf = oneOfFrom(random)
    this.#allowed = allowedKinds(scenario)
    this.#targets = world.pids.filter((pid) => scenario.spared?.includes(pid) !== true)
    this.#stepMs = stepMsOf(scenario, plan)
    this.#endMs = plan.healedMs ?? plan.untilMs
    this.isActive = !tactics.needsLeader
    const first = this.#oneOf(...this.#targets)
    if (this.isActive && tactics.startsIsolated && first !== undefined) this.#isolate(first, 0)
  }

  note(event: TraceEvent): void {
    if (event.atMs >= this.#endMs || this.#faults.count >= FAULTS_MAX) return
    if ('channel' in event && isLibraryChannel(event.channel)) return
    if (event.type === 'started') this.#seen.forget(event.pid)
    else if (event.type === 'received') this.#heard.set(`${event.from} ${event.pid}`, event)
    else if (event.type === 'sent' && event.to !== event.pid) this.#sent(event)
    else if (event.type === 'output' && this.isActive) {
      const novel = this.#seen.note(event.pid, event.value)
      if (novel !== undefined) this.#react(event.pid, `output ${novel.kind}`, 0)
    }
  }

  faultsFor(route: Route): readonly EnvelopeFault[] {
    const add = this.#faults.arrived(route)
    const { from, to, msgId } = route
    const request = this.#requests.get(`${from} ${to} ${msgId}`)
    this.#requests.delete(`${from} ${to} ${msgId}`)
    if (request === undefined || this.#random() >= this.#tactics.echo) return []
    // Duplicate the reply or, if the isolation would drop it, delay it. Both need `delay` to be
    // allowed, because a late copy is out of order.
    const action = this.#world.envelopes.separates(route) ? 'delay' : 'duplicate'
    if (!this.#allowed.has(action) || !this.#allowed.has('delay')) return []
    const hit = add(action, Math.ceil(this.#endMs - this.#world.nowMs))
    this.#echoes = [...this.#echoes, { hit, to, request }]
    return [hit.fault]
  }

  #sent(event: SentEvent): void {
    const { pid, to, msgId, msg, atMs } = event
    const { payload, answers, kinds, startsIsolated } = this.#tactics
    const novel = this.#seen.note(pid, msg)
    const heard = this.#heard.get(`${to} ${pid}`)
    const isAnswer = heard !== undefined && atMs - heard.atMs <= ROUND_STEPS * this.#stepMs
    const isBeat = this.#heartbeats.note(event, isAnswer)
    if (!this.isActive) {
      this.isActive = this.#heartbeats.areSeen
      if (this.isActive && startsIsolated && this.#targets.includes(to)) this.#isolate(to, 0)
      return
    }
    // Ignore repeats, and heartbeats without a payload: a counter makes every heartbeat look novel.
    if (novel === undefined || (isBeat && !novel.hasPayload)) return
    const request = isAnswer ? kindOf(heard.msg) : undefined
    const answersPayload = request !== undefined && this.#hasPayload(request)
    if (request !== undefined && (answersPayload || kinds > 0))
      this.#requests.set(`${pid} ${to} ${msgId}`, request.kind)
    if (this.#releaseEchoes(pid, novel)) {
      if (this.#targets.includes(pid)) this.#isolate(pid, 0)
      return
    }
    const usual = Math.max(this.#hasPayload(novel) ? payload : 0, answersPayload ? answers : 0)
    this.#react(pid, answersPayload ? `${novel.kind} to payload` : novel.kind, usual, to)
  }

  #hasPayload({ kind, hasPayload }: NovelMessage): boolean {
    return hasPayload || this.#heartbeats.isWork(kind)
  }

  /**
   * Usually releases the held replies to a node's much earlier requests of this kind.
   * @returns whether it released any
   */
  #releaseEchoes(pid: Pid, { kind }: NovelMessage): boolean {
    const oldMs = this.#world.nowMs - 4 * ROUND_STEPS * this.#stepMs
    const due = this.#echoes.filter(
      ({ hit, to, request }) => to === pid && request === kind && hit.sinceMs < oldMs,
    )
    if (due.length === 0 || this.#random() < 0.3) return false
    this.#echoes = this.#echoes.filter((echo) => !due.includes(echo))
    for (const { hit } of due) this.#faults.release(hit, (ROUND_STEPS / 2) * this.#stepMs)
    return true
  }

  /**
   * Decides whether a novel message or output triggers a fault, and injects it.
   * @param usual the probability of a fault, unless this kind was chosen as `fatal`; 0 means `RARE`
   */
  #react(pid: Pid, kind: string, usual: number, receiver?: Pid): void {
    const { nowMs } = this.#world
    const { kinds, moments, restart, forget, dwell } = this.#tactics
    const random = this.#random
    if (nowMs < this.#busyUntilMs || !this.#targets.includes(pid)) return
    if (this.#isIsolated(pid)) return
    const ofKind = this.#kinds.get(kind) ?? {
      fatal: random() < kinds ? this.#oneOf(0.3, 1) : undefined,
      count: 0,
    }
    this.#kinds.set(kind, ofKind)
    if (
      random() >=
      (ofKind.fatal ?? (usual || RARE)) * Math.min(1, UNDAMPED_MESSAGES_MAX / ++ofKind.count)
    )
      return
    const type = crashKindOf(this.#allowed)
    const restarts: readonly Fault[] =
      type === undefined
        ? []
        : [
            { type, pid },
            { type: 'restart', pid },
          ]
    if (random() < forget) {
      this.#faults.inject(restarts, 0)
      const witnesses = this.#targets.filter((one) => one !== pid && !this.#isIsolated(one))
      const witness = witnesses.find((one) => one === receiver) ?? this.#oneOf(...witnesses)
      if (witness !== undefined)
        this.#isolate(witness, this.#oneOf(STEPS.unanswered, 3 * ROUND_STEPS))
    } else this.#isolate(pid, STEPS[this.#oneOf(...moments)], random() < restart ? restarts : [])
    this.#busyUntilMs += dwell * (0.2 + random()) * this.#endMs
  }

  #isIsolated(pid: Pid): boolean {
    const { envelopes, conditions, pids } = this.#world
    if (this.#allowed.has('drop')) return envelopes.isolated.includes(pid)
    return 2 * pids.filter((other) => conditions.blocked(pid, other)).length >= pids.length
  }

  /**
   * Isolates a node. In a larger cluster it may isolate further nodes, so that the rest is a bare
   * majority.
   */
  #isolate(pid: Pid, inSteps: number, further: readonly Fault[] = []): void {
    const room = Math.max(0, Math.floor((this.#targets.length - 1) / 2) - 1)
    const others = shuffled(this.#random, this.#targets).filter((other) => other !== pid)
    const pids = [pid, ...others.slice(0, this.#oneOf(0, room, room))].toSorted((a, b) => a - b)
    const rest = this.#world.pids.filter((other) => !pids.includes(other))
    if (rest.length === 0) return
    // Unless envelopes may be lost, use a partition, which only holds them.
    const fault: Fault = this.#allowed.has('drop')
      ? { type: 'isolate', pids }
      : { type: 'partition', groups: [pids, rest] }
    this.#busyUntilMs = this.#faults.inject([fault, ...further], inSteps * this.#stepMs)
  }
}
