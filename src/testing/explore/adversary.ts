/** Aims faults at a run while it goes on, and writes them down so that a plan repeats them. */
import { type Random, seededRandom } from '../../base/seeded-random.ts'
import type { Pid } from '../../model/pid.ts'
import type { Route } from '../simulation/envelopes/envelope-faults.ts'
import type { EnvelopeFault, TimedFault } from '../simulation/faults/fault.ts'
import type { SimWorld } from '../simulation/sim-world.ts'
import { toMicros } from '../simulation/time/micros.ts'
import type { Plan } from './plan.ts'
import type { Scenario } from './scenario.ts'
import { K, type Tactic, allowedActions, tacticsOf } from './tactics.ts'

const SEED_OFFSET = 5 * 2 ** 40

/** An envelope that is held until its receiver has gone on. */
interface Hold {
  readonly fault: EnvelopeFault
  /** The place of the fault in the list. */
  readonly index: number
  readonly to: Pid
  readonly sinceMs: number
  readonly untilMs: number
  /** How many envelopes its receiver sends or gets first. */
  steps: number
}

export class Adversary {
  readonly #world: SimWorld
  readonly #faults: TimedFault[]
  readonly #random: Random
  readonly #allowed: ReadonlySet<string>
  readonly #endMs: number
  readonly #drawTactic: () => Tactic
  readonly #tactics = new Map<string, Tactic>()
  readonly #counts = new Map<string, number>()
  readonly #arrivals = new Map<string, number[]>()
  readonly #sends = new Map<
    string,
    { readonly reached: Set<Pid>; readonly missed: readonly Pid[] }
  >()
  readonly #patience: number
  readonly #self: boolean
  readonly #pause: number
  #holds: Hold[] = []

  constructor(world: SimWorld, scenario: Scenario, plan: Plan, faults: TimedFault[]) {
    this.#world = world
    this.#faults = faults
    this.#random = seededRandom(plan.seed + SEED_OFFSET)
    this.#allowed = allowedActions(scenario)
    this.#endMs = plan.healedMs ?? plan.untilMs
    this.#drawTactic = tacticsOf(this.#random)
    this.#patience = this.#logUniform(K['p0'] ?? 8, K['p1'] ?? 64)
    this.#self = this.#allowed.has('self') && this.#random() < (K['self'] ?? 0.6)
    this.#pause = this.#random() < 0.3 ? 0.7 : 0
  }

  start(): void {
    this.#world.envelopes.aim = (route) => this.#aim(route)
  }

  #aim(route: Route): readonly EnvelopeFault[] {
    const { from, to, name } = route
    const random = this.#random
    const { nowMs } = this.#world
    const key = `${name} ${from} ${to}`
    const arrivals = this.#arrivals.get(key) ?? []
    this.#arrivals.set(key, arrivals)
    arrivals.push(nowMs)
    const tactic = this.#tactics.get(name) ?? this.#drawTactic()
    this.#tactics.set(name, tactic)
    const count = (this.#counts.get(name) ?? 0) + 1
    this.#counts.set(name, count)
    const damping = Math.min(1, this.#patience / count)
    const chance = (probability: number): boolean => random() < probability * damping
    const faults: EnvelopeFault[] = []
    const add = (action: EnvelopeFault['action'], ms?: number, pid?: Pid): void => {
      const delay = ms === undefined ? {} : { delay: { kind: 'fixed', ms } as const }
      const { atMs, nth } = addressOf(arrivals)
      const fault: EnvelopeFault = {
        type: 'envelope',
        action,
        name,
        path: { from, to },
        ...(nth > 1 && { nth }),
        ...delay,
        ...(pid !== undefined && { pid }),
      }
      faults.push(fault)
      this.#faults.push({ atMs, fault })
    }
    const hold = (action: 'delay' | 'duplicate'): void => {
      const isTimed = random() < (K['timed'] ?? 0.3)
      const leftMs = Math.ceil(this.#endMs - nowMs)
      const ms = isTimed ? Math.ceil(this.#logUniform(1, leftMs)) : leftMs
      add(action, ms)
      if (isTimed) return
      const steps = Math.floor(this.#logUniform(K['s0'] ?? 1, K['s1'] ?? 24))
      const fault = faults.at(-1) as EnvelopeFault
      this.#holds.push({
        fault,
        index: this.#faults.length - 1,
        to,
        sinceMs: nowMs,
        untilMs: nowMs + ms,
        steps,
      })
    }
    const allowed = this.#allowed
    const isTouchable = from !== to || this.#self
    const isWithheld =
      (this.#isCut(route, chance(tactic.cut)) || chance(tactic.withhold)) && isTouchable
    if (isWithheld) {
      if (
        allowed.has('drop') &&
        (random() < tactic.drop || !(allowed.has('delay') || allowed.has('reorder')))
      )
        add('drop')
      else if (allowed.has('reorder') && (random() < 0.1 || !allowed.has('delay'))) add('reorder')
      else if (allowed.has('delay')) hold('delay')
    } else {
      this.#advance(route)
      if (isTouchable && allowed.has('duplicate') && chance(tactic.duplicate)) hold('duplicate')
    }
    if (from !== to && chance(tactic.strike)) {
      const pid = random() < (K['sender'] ?? 0.7) ? from : to
      const restart = allowed.has('power-off')
        ? 'power-off'
        : allowed.has('crash')
          ? 'crash'
          : undefined
      const long = Math.ceil(this.#logUniform(10, Math.max(10, this.#endMs / 2)))
      if (allowed.has('pause') && (restart === undefined || random() < this.#pause))
        add('pause', long, pid)
      else if (restart !== undefined) add(restart, random() < (K['quick'] ?? 0.7) ? 1 : long, pid)
    }
    return faults
  }

  #isCut({ from, to, name }: Route, cuts: boolean): boolean {
    const key = `${name} ${from}`
    let send = this.#sends.get(key)
    if (send === undefined || send.reached.has(to)) {
      const { pids } = this.#world
      const others = pids.filter((pid) => this.#self || pid !== from)
      const missed: Pid[] = []
      while (
        cuts &&
        others.length > 0 &&
        missed.length < Math.max(1, Math.floor((pids.length - 1) / 2))
      )
        missed.push(...others.splice(Math.floor(this.#random() * others.length), 1))
      this.#sends.set(key, (send = { reached: new Set(), missed }))
    }
    send.reached.add(to)
    return send.missed.includes(to)
  }

  #advance({ from, to }: Route): void {
    const { nowMs, clock, envelopes } = this.#world
    this.#holds = this.#holds.filter((hold) => {
      if (hold.untilMs <= nowMs + 1) return false
      if ((hold.to !== from && hold.to !== to) || hold.sinceMs === nowMs || --hold.steps > 0)
        return true
      let ms = toMicros(Math.ceil((nowMs - hold.sinceMs) * 10 + 0.5) / 10)
      while (clock.hasTaskAt(toMicros(hold.sinceMs + ms))) ms = toMicros(ms + 0.001)
      envelopes.reschedule(hold.fault, ms)
      const { atMs } = this.#faults[hold.index] as TimedFault
      this.#faults[hold.index] = { atMs, fault: { ...hold.fault, delay: { kind: 'fixed', ms } } }
      return false
    })
  }

  #logUniform(min: number, max: number): number {
    return min * (max / min) ** this.#random()
  }
}

const LEAD_MS = 50

function addressOf(arrivals: readonly number[]): { atMs: number; nth: number } {
  const nowMs = arrivals.at(-1) as number
  const afterMs = Math.floor(arrivals.at(-2) ?? -1) + 1
  const atMs = Math.min(
    Math.floor(nowMs),
    Math.max(afterMs, Math.floor(nowMs) - (K['lead'] ?? LEAD_MS)),
  )
  return { atMs, nth: arrivals.length - 1 - arrivals.findLastIndex((ms) => ms < atMs) }
}
