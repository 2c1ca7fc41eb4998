/**
 * Injects faults into application envelopes, after the link protocol has delivered them and before
 * they reach the inbox.
 */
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

/**
 * By default, a `reorder` fault holds an envelope at most this long for a later one to overtake it.
 */
const REORDER_MS = 100
/** Gives these faults their own random sequence, so that they do not shift the network's. */
const SEED_OFFSET = 2 ** 42
const LISTED_MAX = 12
const NAMES_MAX = 10_000

/** An envelope that has arrived at a process, but has not yet reached its inbox. */
export interface Arrival {
  readonly envelope: Envelope
  readonly to: Pid
  /**
   * Delivers an envelope to the inbox of the current process with the pid `to`, if there is one. A
   * reply is dropped if that process has restarted meanwhile.
   */
  readonly release: (envelope: Envelope) => void
}

/** The properties of an arriving envelope that faults can match on. */
export interface Route {
  readonly from: Pid
  readonly to: Pid
  readonly name: string
  readonly msgId: MsgId
}

/** The parts of the simulation that envelope faults and call faults use. */
export interface EnvelopeHost {
  readonly clock: VirtualClock
  readonly seed: number
  trace(event: TraceEvent): void
  /** Injects a process fault, such as a crash or restart, unless it is impossible now. */
  injectIfPossible(fault: Fault): void
}

/** An envelope that a fault has delayed, reordered or duplicated, and that awaits delivery. */
interface Held {
  readonly arrival: Arrival
  readonly fault: EnvelopeFault
  readonly sinceMs: number
  timer: Timer
}

/** The active envelope faults, and the envelopes that they are holding back. */
export class EnvelopeFaults {
  /**
   * Returns extra faults for an arriving envelope. `explore` sets it for targeted fault injection.
   */
  targetedFaultsFor: ((route: Route) => readonly EnvelopeFault[]) | undefined
  /**
   * Whether each fault has found its envelope. Omits probabilistic faults that have no message
   * name, or a probability of 0.
   */
  readonly met = new Map<EnvelopeFault, boolean>()
  /**
   * The sender and receiver of the latest envelope, keyed by message name. Ignores envelopes that a
   * node sends to itself.
   */
  readonly latest = new Map<string, Pick<Route, 'from' | 'to'>>()
  /**
   * Called for each envelope that arrives from another node, before faults are applied to it. Not
   * called after `stop`.
   */
  onArrival: ((route: Route) => void) | undefined
  #isolated: readonly Pid[] = []
  readonly #host: EnvelopeHost
  readonly #random: Random
  /**
   * The pending one-shot faults. `left` counts down the matching envelopes until the fault hits.
   */
  #armed: { readonly fault: EnvelopeFault; left: number }[] = []
  /** The probabilistic faults, keyed by their text without the probability and delay. */
  readonly #probabilistic = new Map<string, EnvelopeFault>()
  readonly #held = new Set<Held>()
  /**
   * The paths on which each message name has arrived since the first envelope fault. They are
   * listed in the error for a fault that hits nothing.
   */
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

  /**
   * The nodes that an `isolate` fault has cut off from the rest. They can still reach each other.
   */
  get isolated(): readonly Pid[] {
    return this.#isolated
  }

  isolate(pids: readonly Pid[]): void {
    this.#isolated = pids
  }

  /** Returns whether an `isolate` fault separates the envelope's sender from its receiver. */
  separates({ from, to }: Route): boolean {
    const pids = this.#isolated
    return pids.length > 0 && pids.includes(from) !== pids.includes(to)
  }

  /** Ends the `isolate` fault and all probabilistic faults. */
  heal(): void {
    this.#isolated = []
    this.#probabilistic.clear()
  }

  /** Disables all envelope faults permanently, and delivers the held envelopes. */
  stop(): void {
    this.#phase = 'stopped'
    for (const held of [...this.#held]) this.#release(held)
  }

  /** Changes the delay of the envelope held by `fault`, which came from `targetedFaultsFor`. */
  reschedule(fault: EnvelopeFault, delayMs: number): void {
    for (const held of this.#held) {
      if (held.fault !== fault) continue
      held.timer.cancel()
      held.timer = this.#host.clock.at(toMicros(held.sinceMs + delayMs), () => this.#release(held))
    }
  }

  /**
   * Applies the faults to an envelope.
   * @returns whether to deliver the envelope to the inbox now
   */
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
    // Bound the map: a message that is a plain word is its own name, so names can be unlimited.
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
    // Hold a copy, because the application may mutate the envelope that it receives first.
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
    // Inject the fault in a separate event, so that the receiver handles the envelope first.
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

/**
 * Returns whether a fault applies to an envelope. An envelope that a node sends to itself matches
 * only if the fault's path specifies both ends.
 */
function matches({ name, path = {} }: EnvelopeFault, route: Route): boolean {
  if (route.from === route.to && (path.from === undefined || path.to === undefined)) return false
  const { from = route.from, to = route.to } = path
  return from === route.from && to === route.to && (name ?? route.name) === route.name
}

function listOf(items: readonly string[]): string {
  return [...items.slice(0, LISTED_MAX), ...(items.length > LISTED_MAX ? ['…'] : [])].join(', ')
}
