/**
 * Records the targeted faults of a run, which are chosen by watching its traffic, so that a plan
 * can replay them.
 */
import { defined } from '../../../common/base/defined.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Route } from '../../simulation/envelopes/envelope-faults.ts'
import type { EnvelopeFault, Fault, TimedFault } from '../../simulation/faults/fault.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import { toMicros } from '../../simulation/time/micros.ts'

/**
 * How long before its envelope a fault is armed, if possible. It then still hits when shrinking
 * shifts the timing.
 */
const LEAD_MS = 50

/** A fault that has hit an envelope. */
export interface Hit {
  readonly fault: EnvelopeFault
  readonly sinceMs: number
  /** The fault's index in the list of recorded faults. */
  readonly index: number
}

/**
 * Records when envelopes or calls arrive, so that a fault can identify one as the nth after a given
 * time.
 */
export class Arrivals {
  readonly #times = new Map<string, number[]>()

  /**
   * Records an arrival.
   * @returns when to arm a fault for this arrival, and its `nth` (undefined for 1)
   */
  note(key: string, nowMs: number): { readonly atMs: number; readonly nth: number | undefined } {
    const times = this.#times.get(key) ?? []
    this.#times.set(key, times)
    const afterPreviousMs = Math.floor(times.at(-1) ?? -1) + 1
    times.push(nowMs)
    const atMs = Math.min(Math.floor(nowMs), Math.max(afterPreviousMs, Math.floor(nowMs) - LEAD_MS))
    const nth = times.length - 1 - times.findLastIndex((arrivedMs) => arrivedMs < atMs)
    return { atMs, nth: nth === 1 ? undefined : nth }
  }
}

/** Injects and records the targeted faults of one run. */
export class TargetedFaults {
  /** When the period of faults ends. */
  readonly endMs: number
  readonly #world: SimWorld
  readonly #faults: TimedFault[]
  readonly #arrivals = new Arrivals()

  /** @param faults receives the faults */
  constructor(world: SimWorld, faults: TimedFault[], endMs: number) {
    this.endMs = endMs
    this.#world = world
    this.#faults = faults
  }

  get count(): number {
    return this.#faults.length
  }

  /**
   * Call this for every arriving envelope.
   * @returns a function that adds a fault for the envelope
   */
  arrived({
    from,
    to,
    name,
  }: Route): (action: EnvelopeFault['action'], ms?: number, pid?: Pid) => Hit {
    const { nowMs } = this.#world
    const { atMs, nth } = this.#arrivals.note(`${name} ${from} ${to}`, nowMs)
    return (action, ms, pid) => {
      const delay = ms === undefined ? undefined : ({ kind: 'fixed', ms } as const)
      const details = defined({ nth, delay, pid })
      const fault: EnvelopeFault = {
        type: 'envelope',
        action,
        name,
        path: { from, to },
        ...details,
      }
      return { fault, sinceMs: nowMs, index: this.#faults.push({ atMs, fault }) - 1 }
    }
  }

  /**
   * Injects faults after about `inMs`, unless the fault period is over by then.
   * @returns the scheduled time
   */
  inject(faults: readonly Fault[], inMs: number): number {
    return this.injectAt(faults, Math.floor((this.#world.nowMs + inMs) * 10 + 1) / 10)
  }

  /** Like `inject`, at the first free microsecond from `fromMs` on. */
  injectAt(faults: readonly Fault[], fromMs: number): number {
    const { clock, search } = this.#world
    let atMs = toMicros(fromMs)
    // Avoid a time that already has a task. A replay schedules the faults first, which would change
    // the order of ties.
    while (clock.hasTaskAt(atMs)) atMs = toMicros(atMs + 0.001)
    for (const fault of atMs < this.endMs ? faults : []) {
      this.#faults.push({ atMs, fault })
      clock.at(atMs, () => search?.inject(fault))
    }
    return atMs
  }

  /**
   * Reschedules a held envelope to arrive after about `inMs`.
   * @returns the new arrival time
   */
  release({ fault, sinceMs, index }: Hit, inMs: number): number {
    const { nowMs, clock, envelopes } = this.#world
    let ms = Math.ceil((nowMs - sinceMs + inMs) * 10) / 10
    // Avoid a time that already has a task. A replay sets this timer earlier, which would change
    // the order of ties.
    while (clock.hasTaskAt(toMicros(sinceMs + ms))) ms = toMicros(ms + 0.001)
    envelopes.reschedule(fault, ms)
    const { atMs } = this.#faults[index] as TimedFault
    this.#faults[index] = { atMs, fault: { ...fault, delay: { kind: 'fixed', ms } } }
    return sinceMs + ms
  }
}
