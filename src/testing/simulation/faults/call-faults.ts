/** Applies faults to what passes between a process and a fake. */
import { type Random, seededRandom } from '../../../common/base/seeded-random.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { EnvelopeHost } from '../envelopes/envelope-faults.ts'
import { sampleDelayMs } from '../network/sample-delay.ts'
import { toMicros } from '../time/micros.ts'
import { renderCallFault } from './call-syntax.ts'
import { invalidFault } from './check-fault.ts'
import type { CallFault } from './fault.ts'

/** Other random numbers than those of the network and of envelopes. */
const SEED_OFFSET = 2 ** 43
const LISTED_MAX = 12

/** A call, an answer or a callback that sets out. */
export interface Passage {
  readonly leg: CallFault['leg']
  readonly name: string
  readonly pid: Pid
  /** The arguments of the call. */
  readonly args: readonly unknown[]
  /** What the search may do to this fake; undefined: all that the scenario allows. */
  readonly allowed: readonly CallFault['action'][] | undefined
}

/** The faults on fakes that are in force, and the passages that they hold. */
export class CallFaults {
  /** Returns further faults for a passage. A search sets it to inject targeted faults. */
  targetedFaultsFor: ((passage: Passage) => readonly CallFault[]) | undefined
  /** Whether each fault has met a passage. */
  readonly met = new Map<CallFault, boolean>()
  /** The methods that processes have called. */
  readonly seen = new Set<string>()
  readonly #host: EnvelopeHost
  readonly #random: Random
  /** Faults that hit once, and how many passages each still waits for. */
  #armed: { readonly fault: CallFault; readonly fromMs: number; left: number }[] = []
  /** Faults with a probability, by their text without it. */
  readonly #probabilistic = new Map<string, CallFault>()
  readonly #held = new Set<() => void>()
  #isStopped = false

  constructor(host: EnvelopeHost) {
    this.#host = host
    this.#random = seededRandom(host.seed + SEED_OFFSET)
  }

  /** @param fromMs when a fault without a probability begins to count */
  add(fault: CallFault, fromMs = 0): void {
    const { nth = 1, probability } = fault
    if (probability !== 0) this.met.set(fault, false)
    if (probability === undefined) return void this.#armed.push({ fault, fromMs, left: nth })
    const key = renderCallFault({ ...fault, probability: 0, delay: undefined })
    if (probability === 0) this.#probabilistic.delete(key)
    else this.#probabilistic.set(key, fault)
  }

  /** Ends the faults that have a probability. */
  heal(): void {
    this.#probabilistic.clear()
  }

  /** Ends all faults for good, and lets what they hold arrive. */
  stop(): void {
    this.#isStopped = true
    const { clock } = this.#host
    for (const release of this.#held) clock.at(clock.nowMs, release)
  }

  /** Calls `arrive` after `waitMs` and any delay, and says whether a fault has broken the passage. */
  pass(passage: Passage, waitMs: number, arrive: (isBroken: boolean) => void): void {
    const { clock } = this.#host
    const { leg, name, pid } = passage
    const faults = this.#isStopped
      ? []
      : [...this.#hits(passage), ...(this.targetedFaultsFor?.(passage) ?? [])]
    let isBroken = false
    let heldMs = 0
    for (const { action, delay } of faults) {
      const ms = delay && sampleDelayMs(delay, this.#random)
      if (action === 'crash' || action === 'pause') {
        this.#disturb(action, pid, ms)
        continue
      }
      isBroken ||= action !== 'delay'
      heldMs += ms ?? 0
      const fixed = ms === undefined ? undefined : ({ kind: 'fixed', ms } as const)
      const fault = renderCallFault({ type: 'call', action, leg, name, pid, delay: fixed })
      this.#host.trace({ atMs: clock.nowMs, type: 'fault', fault })
    }
    const release = (): void => void (this.#held.delete(release) && arrive(isBroken))
    clock.at(toMicros(clock.nowMs + waitMs), () => {
      if (heldMs === 0 || this.#isStopped) return arrive(isBroken)
      this.#held.add(release)
      clock.at(toMicros(clock.nowMs + heldMs), release)
    })
  }

  /** @throws ClusterError `FAULT_INVALID` for a fault that has met nothing */
  checkAllHit(): void {
    const [fault] = [...this.met].find(([, hasMet]) => !hasMet) ?? []
    if (fault === undefined) return
    const seen = [...this.seen].slice(0, LISTED_MAX).join(', ') || 'none'
    const advice = `check its name, process and time; the methods of fakes in this run were: ${seen}`
    throw invalidFault(fault, `there was no such ${fault.leg}; ${advice}`)
  }

  #hits(passage: Passage): readonly CallFault[] {
    const { nowMs } = this.#host.clock
    this.seen.add(passage.name)
    const due = this.#armed
      .filter((one) => one.fromMs <= nowMs && matches(one.fault, passage) && --one.left === 0)
      .map(({ fault }) => fault)
    if (due.length > 0) this.#armed = this.#armed.filter(({ left }) => left > 0)
    const probabilistic = [...this.#probabilistic.values()].filter((fault) =>
      matches(fault, passage),
    )
    for (const fault of [...due, ...probabilistic]) this.met.set(fault, true)
    return [...due, ...probabilistic.filter(({ probability = 0 }) => this.#random() < probability)]
  }

  #disturb(action: 'crash' | 'pause', pid: Pid, forMs: number | undefined): void {
    const { clock } = this.#host
    const inject = (type: 'crash' | 'pause' | 'restart' | 'resume'): void => {
      if (!this.#isStopped) this.#host.injectIfPossible({ type, pid })
    }
    // As an event of its own, ahead of the arrival.
    clock.at(clock.nowMs, () => inject(action))
    if (forMs === undefined) return
    clock.at(toMicros(clock.nowMs + forMs), () => inject(action === 'pause' ? 'resume' : 'restart'))
  }
}

function matches({ leg, name, pid }: CallFault, passage: Passage): boolean {
  if (leg !== passage.leg || (pid ?? passage.pid) !== passage.pid) return false
  return isMethodOf(name, passage.name)
}

/** Returns whether a fault's name stands for a method. That of a fake stands for all its methods. */
export function isMethodOf(name: string, method: string): boolean {
  return name === method || method.startsWith(`${name}.`)
}
