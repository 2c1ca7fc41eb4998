/** Injects faults into the calls, answers and callbacks between a process and a `fake`. */
import { type Random, seededRandom } from '../../../common/base/seeded-random.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { EnvelopeHost } from '../envelopes/envelope-faults.ts'
import { sampleDelayMs } from '../network/sample-delay.ts'
import { toMicros } from '../time/micros.ts'
import { renderCallFault } from './call-syntax.ts'
import { invalidFault } from './check-fault.ts'
import type { CallFault } from './fault.ts'

/**
 * Gives these faults a random sequence separate from those of the network and of envelope faults.
 */
const SEED_OFFSET = 2 ** 43
const LISTED_MAX = 12

/** A call, answer or callback that is about to travel between a process and a fake. */
export interface Passage {
  readonly leg: CallFault['leg']
  readonly name: string
  readonly pid: Pid
  /** The arguments of the call. */
  readonly args: readonly unknown[]
  /**
   * The faults that `explore` may inject into this fake. Undefined means all that the scenario
   * allows.
   */
  readonly allowed: readonly CallFault['action'][] | undefined
}

/** The active faults on fakes, and the calls, answers and callbacks that they are delaying. */
export class CallFaults {
  /**
   * Returns extra faults for a call, answer or callback. `explore` sets it for targeted fault
   * injection.
   */
  targetedFaultsFor: ((passage: Passage) => readonly CallFault[]) | undefined
  /**
   * Whether each fault has found a call, answer or callback that it applies to. Omits faults with a
   * probability of 0.
   */
  readonly met = new Map<CallFault, boolean>()
  /** The methods that processes have called. */
  readonly seen = new Set<string>()
  readonly #host: EnvelopeHost
  readonly #random: Random
  /** The pending one-shot faults. `left` counts down the matches until the fault hits. */
  #armed: { readonly fault: CallFault; readonly fromMs: number; left: number }[] = []
  /** The probabilistic faults, keyed by their text without the probability and delay. */
  readonly #probabilistic = new Map<string, CallFault>()
  readonly #held = new Set<() => void>()
  #isStopped = false

  constructor(host: EnvelopeHost) {
    this.#host = host
    this.#random = seededRandom(host.seed + SEED_OFFSET)
  }

  /** @param fromMs when a one-shot fault starts to count matches */
  add(fault: CallFault, fromMs = 0): void {
    const { nth = 1, probability } = fault
    if (probability !== 0) this.met.set(fault, false)
    if (probability === undefined) return void this.#armed.push({ fault, fromMs, left: nth })
    const key = renderCallFault({ ...fault, probability: 0, delay: undefined })
    if (probability === 0) this.#probabilistic.delete(key)
    else this.#probabilistic.set(key, fault)
  }

  /** Ends all probabilistic faults. */
  heal(): void {
    this.#probabilistic.clear()
  }

  /** Disables all faults on fakes permanently, and delivers everything that they are delaying. */
  stop(): void {
    this.#isStopped = true
    const { clock } = this.#host
    for (const release of this.#held) clock.at(clock.nowMs, release)
  }

  /**
   * Applies the faults to a call, answer or callback, and calls `arrive` after `waitMs` plus any
   * injected delay. `isBroken` is true if a `fail` or `lose` fault hit.
   */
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

  /** @throws ClusterError `FAULT_INVALID` if a fault has never found a match */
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
    // Inject the fault in a separate event, before the call, answer or callback arrives.
    clock.at(clock.nowMs, () => inject(action))
    if (forMs === undefined) return
    clock.at(toMicros(clock.nowMs + forMs), () => inject(action === 'pause' ? 'resume' : 'restart'))
  }
}

function matches({ leg, name, pid }: CallFault, passage: Passage): boolean {
  if (leg !== passage.leg || (pid ?? passage.pid) !== passage.pid) return false
  return isMethodOf(name, passage.name)
}

/**
 * Returns whether the `name` in a fault matches a method. A fake's name matches all its methods.
 */
export function isMethodOf(name: string, method: string): boolean {
  return name === method || method.startsWith(`${name}.`)
}
