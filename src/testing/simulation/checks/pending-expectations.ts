/** The expectations of a simulation, which are evaluated at its end. */
import { invalidArgument } from '../../../common/model/check-arguments.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { unknownNode } from '../faults/check-fault.ts'
import type { RunHints } from '../run-stats/run-hints.ts'
import type { RunStats } from '../run-stats/run-stats.ts'
import { toMicros } from '../time/micros.ts'
import type { World } from '../world.ts'
import { SimulationError } from './simulation-error.ts'

/** The part of a world that expectations need. */
export interface ExpectationHost extends Pick<
  World,
  'alive' | 'as' | 'nowMs' | 'pids' | 'seed' | 'trace'
> {
  readonly schedule: World['at']
  readonly runStats: RunStats
  readonly hints: RunHints
}

/** What an `expect…` method returns. */
interface Announced {
  toBe(...args: never[]): void
}

/** Returns what is wrong, if anything. */
type Evaluate = () => string | undefined

interface Verdicts {
  readonly evaluate: Evaluate
  /** Before the end: returns only what no later event can mend. */
  readonly evaluateEarly: Evaluate
  /** Returns whether fewer values have come than are drawn. */
  readonly isShort?: () => boolean
}

interface Pending extends Verdicts {
  readonly name: string
  readonly untilMs: number
  /** Its stack begins where `toBe` was called. */
  readonly callSite: { readonly stack: string }
}

/** A failed expectation. If values are missing, its error shows those that come until it is made. */
export interface FailedExpectation {
  readonly isShort: () => boolean
  readonly error: () => SimulationError
}

const NEVER_SHORT = (): boolean => false

/** Each is announced by its `expect…` method, and added by its `toBe`. */
export class PendingExpectations {
  readonly #host: ExpectationHost
  readonly #pending: Pending[] = []
  readonly #names = new Map<Announced, string>()
  /** Those without marbles, which would always hold. */
  readonly #unset = new Set<Announced>()

  constructor(host: ExpectationHost) {
    this.#host = host
  }

  /** The time at which all of them can be evaluated. */
  get untilMs(): number {
    return Math.max(0, ...this.#pending.map(({ untilMs }) => untilMs))
  }

  announce<T extends Announced>(expectation: T, name: string): T {
    this.#names.set(expectation, name)
    this.#unset.add(expectation)
    return expectation
  }

  add(expectation: Announced, untilMs: number, verdicts: Verdicts): void {
    this.#pending.push(this.#complete(expectation, untilMs, verdicts))
  }

  addFirst(expectation: Announced, untilMs: number, verdicts: Verdicts): void {
    this.#pending.unshift(this.#complete(expectation, untilMs, verdicts))
  }

  /** @throws SimulationError for the first that can no longer hold */
  failEarly(): void {
    for (const one of this.#pending) {
      const detail = one.evaluateEarly()
      if (detail !== undefined) throw this.#errorOf(one, this.#host.nowMs, detail)
    }
  }

  /** An expectation of a node that does not exist would always hold. */
  checkPid(pid: Pid): void {
    const { pids } = this.#host
    if (pids.includes(pid)) return
    throw invalidArgument('world', [unknownNode(pid, pids)])
  }

  /**
   * @returns the first that fails, if any; the stack of its error is that of its `toBe`
   * @throws ClusterError `INVALID_ARGUMENT` for an expectation without `toBe`
   */
  evaluate(): FailedExpectation | undefined {
    for (const expectation of this.#unset) {
      throw invalidArgument(this.#names.get(expectation) as string, [
        'this expectation is incomplete: call toBe(marbles) on it, or remove it',
      ])
    }
    const { nowMs: atMs, runStats } = this.#host
    const early = this.#pending.find(({ untilMs }) => toMicros(untilMs - atMs) > 0)
    if (early !== undefined)
      runStats.hint(
        early.name,
        'the run ended before its marbles',
        'Call it before the body returns',
      )
    const failed = this.#pending.find(({ evaluate }) => evaluate() !== undefined)
    if (failed === undefined) return undefined
    const { evaluate, isShort = NEVER_SHORT } = failed
    return { isShort, error: () => this.#errorOf(failed, atMs, evaluate() as string) }
  }

  #errorOf({ name, callSite }: Pending, atMs: number, detail: string): SimulationError {
    const error = new SimulationError({ atMs, check: name, detail }, this.#host.seed)
    const frames = callSite.stack.split('\n').slice(1).join('\n')
    error.stack = `${String(error)}\n${frames}`
    return error
  }

  #complete(expectation: Announced, untilMs: number, verdicts: Verdicts): Pending {
    this.#unset.delete(expectation)
    const callSite = { stack: '' }
    Error.captureStackTrace(callSite, expectation.toBe)
    return { name: this.#names.get(expectation) as string, untilMs, callSite, ...verdicts }
  }
}
