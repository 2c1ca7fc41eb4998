/** Applies faults to the envelopes of the application, between a session and its inbox. */
import { type Random, seededRandom } from '../../../common/base/seeded-random.ts'
import { fromJson, toJson } from '../../../common/codec/json-message.ts'
import type { Envelope, MsgId } from '../../../common/model/envelope.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import { invalidFault } from '../faults/check-fault.ts'
import { renderFault } from '../faults/fault-syntax.ts'
import type { EnvelopeFault, Fault } from '../faults/fault.ts'
import { sampleDelayMs } from '../network/sample-delay.ts'
import { toMicros } from '../time/micros.ts'
import type { Timer, VirtualClock } from '../time/virtual-clock.ts'
import { messageName } from './message-name.ts'

/** How long `reorder` waits for an envelope to overtake, unless the fault says otherwise. */
const REORDER_MS = 100
/** Other random numbers than those of the network, which stay the same without these faults. */
const SEED_OFFSET = 2 ** 42
const LISTED_MAX = 12
const NAMES_MAX = 10_000

/** An envelope that a session has carried to a process. */
export interface Arrival {
  readonly envelope: Envelope
  readonly to: Pid
  /** Passes an envelope to the inbox of the current process with that pid, if there is one. */
  readonly release: (envelope: Envelope) => void
}

/** What faults know of an arriving envelope. */
export interface Route {
  readonly from: Pid
  readonly to: Pid
  readonly name: string
  readonly msgId: MsgId
}

/** What the faults act on. */
export interface EnvelopeHost {
  readonly clock: VirtualClock
  readonly seed: number
  trace(event: TraceEvent): void
  /** Applies a fault of a process, unless it cannot happen now. */
  injectIfPossible(fault: Fault): void
}

/** An envelope, or a copy of one, that is on its way again. */
interface Held {
  readonly arrival: Arrival
  readonly fault: EnvelopeFault
  readonly sinceMs: number
  timer: Timer
}

/** The faults on envelopes that are in force, and the envelopes that they hold. */
export class EnvelopeFaults {
  /**
   * Returns further faults for an arriving envelope. A search sets it to inject targeted faults.
   */
  targetedFaultsFor: ((route: Route) => readonly EnvelopeFault[]) | undefined
  /** Whether each fault that names an envelope has met one. */
  readonly met = new Map<EnvelopeFault, boolean>()
  /** The path of the last envelope of each name that has arrived from another node. */
  readonly latest = new Map<string, Pick<Route, 'from' | 'to'>>()
  /** Told of each envelope that arrives from another node, before the faults on it. */
  onArrival: ((route: Route) => void) | undefined
  #isolated: readonly Pid[] = []
  readonly #host: EnvelopeHost
  readonly #random: Random
  /** Faults that hit once, and how many envelopes each still waits for. */
  #armed: { readonly fault: EnvelopeFault; left: number }[] = []
  /** Faults with a probability, by their text without it. */
  readonly #probabilistic = new Map<string, EnvelopeFault>()
  readonly #held = new Set<Held>()
  /** What has arrived since the first fault, for the error of a fault that hits nothing. */
  readonly #seen = new Map<string, Set<string>>()
  #phase: 'unused' | 'used' | 'stopped' = 'unused'

  constructor(host: EnvelopeHost) {
    this.#host = host
    this.#random = seededRandom(host.seed + SEED_OFFSET)
  }

  add(fault: EnvelopeFault): void {
    const { probability, name } = fault
    if (probability === undefined || (probability > 0 && name !== undefined))
      this.met.set(fault, false)
    if (this.#phase === 'stopped') return
    this.#phase = 'used'
    if (fault.probability === undefined) {
      this.#armed.push({ fault, left: fault.nth ?? 1 })
      return
    }
    const key = renderFault({ ...fault, probability: 0, delay: undefined })
    if (fault.probability === 0) this.#probabilistic.delete(key)
    else this.#probabilistic.set(key, fault)
  }

  /** The nodes that exchange no envelopes with the others. */
  get isolated(): readonly Pid[] {
    return this.#isolated
  }

  isolate(pids: readonly Pid[]): void {
    this.#isolated = pids
  }

  /** Returns whether the isolation loses an envelope. */
  separates({ from, to }: Route): boolean {
    const pids = this.#isolated
    return pids.length > 0 && pids.includes(from) !== pids.includes(to)
  }

  /** Ends the isolation, and the faults that have a probability. */
  heal(): void {
    this.#isolated = []
    this.#probabilistic.clear()
  }

  /** Ends all faults for good, and lets the held envelopes arrive. */
  stop(): void {
    this.#phase = 'stopped'
    for (const held of [...this.#held]) this.#release(held)
  }

  /** Changes the delay of the envelope that a fault of `targetedFaultsFor` holds. */
  reschedule(fault: EnvelopeFault, delayMs: number): void {
    for (const held of this.#held) {
      if (held.fault !== fault) continue
      held.timer.cancel()
      held.timer = this.#host.clock.at(toMicros(held.sinceMs + delayMs), () => this.#release(held))
    }
  }

  /** Applies the faults to an envelope. @returns whether the inbox gets it now */
  admit(envelope: Envelope, to: Pid, release: Arrival['release']): boolean {
    if (this.#phase === 'stopped') return true
    const from = envelope.pid
    const name = messageName(envelope)
    if (from !== to) this.#remember(name, from, to)
    const isUnused = this.#phase === 'unused' && this.targetedFaultsFor === undefined
    if (isUnused && this.onArrival === undefined && this.#isolated.length === 0) return true
    const route = { from, to, name, msgId: envelope.msgId }
    if (from !== to) this.onArrival?.(route)
    return this.#apply({ envelope, to, release }, route, this.separates(route))
  }

  #apply(arrival: Arrival, route: Route, isSeparated: boolean): boolean {
    const faults = [...this.#hits(route), ...(this.targetedFaultsFor?.(route) ?? [])]
    const withholding =
      faults.find(({ action }) => action === 'drop') ??
      faults.find(({ action }) => action === 'delay' || action === 'reorder')
    for (const fault of faults) {
      if (fault.pid !== undefined) this.#disturbProcess(fault, fault.pid)
      else if (fault === withholding || fault.action === 'duplicate')
        this.#hit(fault, arrival, route)
    }
    if (withholding === undefined && isSeparated) {
      this.#trace({ type: 'isolate', pids: this.#isolated }, arrival)
      return false
    }
    if (withholding === undefined) this.#releaseOvertaken(route)
    return withholding === undefined
  }

  /** @throws ClusterError `FAULT_INVALID` for a fault whose envelope has never arrived */
  checkAllHit(): void {
    const [fault] = [...this.met].find(([, hasMet]) => !hasMet) ?? []
    if (fault === undefined) return
    const seen = [...this.#seen].map(([name, paths]) => `${name} (${listOf([...paths].sort())})`)
    const arrived =
      seen.length === 0
        ? 'no envelope arrived after the fault was injected: inject it earlier, or let more ' +
          'time pass'
        : "check the fault's message name, path and time against the envelopes that did arrive: " +
          listOf(seen)
    throw invalidFault(fault, seen.length === 0 ? arrived : `no such envelope arrived; ${arrived}`)
  }

  #remember(name: string, from: Pid, to: Pid): void {
    const former = this.latest.get(name)
    if (former?.from === from && former.to === to) return
    // Messages that are words may each have a name of their own.
    if (former === undefined && this.latest.size >= NAMES_MAX) this.latest.clear()
    this.latest.set(name, { from, to })
  }

  #hits(route: Route): readonly EnvelopeFault[] {
    if (this.#phase === 'unused') return []
    const paths = this.#seen.get(route.name) ?? new Set()
    this.#seen.set(route.name, paths.add(`${route.from}>${route.to}`))
    for (const [fault, hasMet] of this.met) {
      if (!hasMet && fault.probability !== undefined && matches(fault, route))
        this.met.set(fault, true)
    }
    const due = this.#armed.filter((armed) => matches(armed.fault, route) && --armed.left === 0)
    for (const { fault } of due) this.met.set(fault, true)
    if (due.length > 0) this.#armed = this.#armed.filter(({ left }) => left > 0)
    const drawn = [...this.#probabilistic.values()].filter(
      (fault) => matches(fault, route) && this.#random() < (fault.probability ?? 0),
    )
    return [...due.map(({ fault }) => fault), ...drawn]
  }

  #hit(fault: EnvelopeFault, arrival: Arrival, { from, to, name }: Route): void {
    const { clock } = this.#host
    const { action } = fault
    const ms = fault.delay && sampleDelayMs(fault.delay, this.#random)
    const delay = ms === undefined ? undefined : ({ kind: 'fixed', ms } as const)
    this.#trace({ type: 'envelope', action, name, path: { from, to }, delay }, arrival)
    if (action === 'drop') return
    // The application may change the envelope that it gets first.
    const envelope = fromJson(toJson(arrival.envelope)) as Envelope
    const atMs = toMicros(clock.nowMs + (ms ?? (action === 'reorder' ? REORDER_MS : 0)))
    const timer = clock.at(atMs, () => this.#release(held))
    const held: Held = { arrival: { ...arrival, envelope }, fault, sinceMs: clock.nowMs, timer }
    this.#held.add(held)
  }

  #trace(fault: Fault, { envelope: { pid: from, incarnation, msgId }, to }: Arrival): void {
    const envelope = { from, to, incarnation, msgId }
    const atMs = this.#host.clock.nowMs
    this.#host.trace({ atMs, type: 'fault', fault: renderFault(fault), envelope })
  }

  #disturbProcess({ action, delay }: EnvelopeFault, pid: Pid): void {
    const { clock } = this.#host
    const inject = (type: 'crash' | 'power-off' | 'pause' | 'restart' | 'resume'): void => {
      if (this.#phase !== 'stopped') this.#host.injectIfPossible({ type, pid })
    }
    // As an event of its own: the receiver handles the envelope first.
    clock.at(clock.nowMs, () => inject(action as 'crash' | 'power-off' | 'pause'))
    if (delay === undefined) return
    const endMs = toMicros(clock.nowMs + sampleDelayMs(delay, this.#random))
    clock.at(endMs, () => inject(action === 'pause' ? 'resume' : 'restart'))
  }

  #releaseOvertaken({ from, to }: Route): void {
    const { clock } = this.#host
    for (const held of this.#held) {
      const { arrival, fault } = held
      if (fault.action !== 'reorder' || arrival.envelope.pid !== from || arrival.to !== to) continue
      held.timer.cancel()
      held.timer = clock.at(clock.nowMs, () => this.#release(held))
    }
  }

  #release(held: Held): void {
    held.timer.cancel()
    this.#held.delete(held)
    held.arrival.release(held.arrival.envelope)
  }
}

/** What a node sends to itself matches only a path that says so. */
function matches({ name, path = {} }: EnvelopeFault, route: Route): boolean {
  if (route.from === route.to && (path.from === undefined || path.to === undefined)) return false
  const { from = route.from, to = route.to } = path
  return from === route.from && to === route.to && (name ?? route.name) === route.name
}

function listOf(items: readonly string[]): string {
  return [...items.slice(0, LISTED_MAX), ...(items.length > LISTED_MAX ? ['…'] : [])].join(', ')
}
