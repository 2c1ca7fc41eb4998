/**
 * Steers a run to follow a schedule (a given order of events), and records the faults and commands
 * that reproduce the run.
 */
import type { Pid } from '../../../common/model/pid.ts'
import type { SentEvent } from '../../../node/recording/trace-event.ts'
import type { Route } from '../../simulation/envelopes/envelope-faults.ts'
import type { EnvelopeFault, TimedFault } from '../../simulation/faults/fault.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import type { Timer } from '../../simulation/time/virtual-clock.ts'
import type { PlanCommand } from '../shared/plan.ts'
import { TargetedFaults, type Hit } from '../targeting/targeted-faults.ts'
import { type Step, fingerprintOf, isCause } from './schedule.ts'

/** The resolution of virtual time. */
const TICK_MS = 0.001

/** The schedule for a `Director` to follow, and the limits on how it may steer. */
export interface Direction {
  readonly steps: readonly Step[]
  /** How long to wait for a step to happen by itself before firing a timer or skipping the step. */
  readonly quietMs: number
  /**
   * Number of attempts before a step is skipped. Each attempt can fire only a node's next timer,
   * and the node may have several.
   */
  readonly tries: number
  /**
   * Arrivals less than this far apart in the schedule may be reordered, which needs fewer faults.
   */
  readonly looseMs: number
  /** Whether to drop envelopes whose send is not in the schedule. */
  readonly dropsOthers: boolean
  readonly mayDelay: boolean
  readonly spared: readonly Pid[]
  /** When the period of faults ends. */
  readonly endMs: number
}

/**
 * Enforces a schedule: fires timers early until an expected send happens, delays envelopes until
 * they are due, and skips impossible steps.
 */
export class Director {
  readonly faults: TimedFault[] = []
  readonly commands: PlanCommand[] = []
  readonly done = new Set<Step>()
  readonly #world: SimWorld
  readonly #send: (command: PlanCommand) => void
  readonly #direction: Direction
  readonly #targeted: TargetedFaults
  #open: readonly Step[]
  /** The sends that have happened, by their path and `msgId`. */
  readonly #sends = new Map<string, Step>()
  readonly #held = new Map<Step, Hit>()
  #quiet: Timer | undefined
  #isActing = false
  #tries = 0
  /** The scheduled time of the most recently completed step. */
  #lastMs = 0

  constructor(world: SimWorld, send: (command: PlanCommand) => void, direction: Direction) {
    this.#world = world
    this.#send = send
    this.#direction = direction
    this.#open = direction.steps
    this.#targeted = new TargetedFaults(world, this.faults, direction.endMs)
    world.envelopes.targetedFaultsFor = (route) => this.#onArrival(route)
    world.wholeTrace.subscribe((event) => event.type === 'sent' && this.#onSent(event))
    world.clock.at(direction.endMs, () => this.#end())
    this.#advanceSoon()
  }

  #onSent(sent: SentEvent): void {
    const { route, words } = fingerprintOf(sent)
    const dueMs = (this.#open[0]?.atMs ?? 0) + this.#direction.quietMs
    const own = this.#open.filter(({ pid }) => pid === sent.pid)
    // Match this send only against steps before the node's next command, fault or distant timer.
    // Later steps must wait for that event.
    const end = own.findIndex((one) => isCause(one) && (one.type !== 'send' || one.atMs >= dueMs))
    const like = own
      .slice(0, end < 0 ? undefined : end)
      .filter((one) => one.type === 'send')
      .filter((one) => one.route === route)
    const step = like.find((one) => one.words === words) ?? like.find((one) => !one.isByTimer)
    if (step === undefined) return
    this.#sends.set(`${sent.pid} ${sent.to} ${sent.msgId}`, step)
    this.#finish(step)
  }

  #onArrival(route: Route): readonly EnvelopeFault[] {
    const { dropsOthers, mayDelay, endMs } = this.#direction
    const hit = this.#targeted.arrived(route)
    const send = this.#sends.get(`${route.from} ${route.to} ${route.msgId}`)
    if (route.from === route.to || (send === undefined && !dropsOthers)) return []
    const arrivals = this.#open.filter((step) => step.type === 'arrival' && step.send === send)
    const isCut = this.#world.envelopes.separates(route)
    if (arrivals.length === 0) return isCut ? [] : [hit('drop').fault]
    for (const [copy, step] of arrivals.entries()) {
      if (copy > 0) this.#held.set(step, hit('duplicate', endMs))
      else if (mayDelay && (isCut || this.#isEarly(step))) this.#held.set(step, hit('delay', endMs))
      else this.#finish(step)
    }
    this.#advanceSoon()
    return arrivals.flatMap((step) => this.#held.get(step)?.fault ?? [])
  }

  /**
   * Returns whether the schedule has another step at the receiver that must precede this arrival.
   */
  #isEarly(arrival: Step): boolean {
    const looseFromMs = arrival.atMs - this.#direction.looseMs
    return this.#open
      .slice(0, this.#open.indexOf(arrival))
      .filter(({ pid }) => pid === arrival.pid)
      .some((one) => (one.type === 'arrival' ? one.atMs <= looseFromMs : isCause(one)))
  }

  #finish(step: Step): void {
    this.done.add(step)
    this.#open = this.#open.filter((one) => one !== step)
    this.#lastMs = step.atMs
    this.#tries = 0
    this.#advanceSoon()
  }

  #advanceSoon(): void {
    this.#world.clock.at(this.#world.nowMs, () => this.#advance(false))
  }

  #advance(isQuiet: boolean): void {
    if (this.#isActing) return
    const { clock, nowMs } = this.#world
    const { quietMs, spared } = this.#direction
    this.#quiet?.cancel()
    if (isQuiet) this.#skipMissing()
    const [step] = this.#open
    if (step && (step.type === 'fault' || step.type === 'command' || this.#held.has(step)))
      return this.#act(step, isQuiet ? 0 : Math.min(quietMs, step.atMs - this.#lastMs))
    const pid = step?.type === 'send' ? step.pid : undefined
    // Never fire the timer of a `spared` node early. Keep waiting for it instead.
    if (isQuiet && (pid === undefined || !spared.includes(pid))) {
      if (step === undefined) return this.#end()
      this.#tries++
      if (pid !== undefined) this.#targeted.injectAt([{ type: 'timeout', pid }], nowMs + TICK_MS)
    }
    this.#quiet = clock.at(Math.ceil(nowMs + quietMs) - TICK_MS, () => this.#advance(true))
  }

  #skipMissing(): void {
    const [first] = this.#open
    if (first !== undefined && this.#tries >= this.#direction.tries) {
      // Also skip the node's other steps at that time, such as the other copies of a broadcast.
      this.#open = this.#open.filter(({ pid, atMs }) => pid !== first.pid || atMs !== first.atMs)
      this.#tries = 0
    }
    const next = this.#open.findIndex((step) =>
      step.type === 'arrival' ? this.done.has(step.send) : isCause(step),
    )
    this.#open = next < 0 ? [] : this.#open.slice(next)
  }

  #act(step: Step, gapMs: number): void {
    const { clock, nowMs } = this.#world
    const inMs = Math.max(TICK_MS, gapMs)
    const held = this.#held.get(step)
    const faults = step.type === 'fault' ? [step.fault] : []
    const atMs = held
      ? this.#targeted.release(held, inMs)
      : this.#targeted.injectAt(faults, nowMs + inMs)
    this.#isActing = true
    clock.at(atMs, () => {
      this.#isActing = false
      this.#finish(step)
      if (step.type !== 'command') return
      const command = { ...step.command, atMs }
      this.commands.push(command)
      this.#send(command)
    })
  }

  /**
   * Ends the run with a dummy violation, the only way to end it early. The shrinker discards the
   * run, because no real check has failed.
   */
  #end(): void {
    this.#world.violate('the end of a schedule', 'no check has failed')
  }
}
