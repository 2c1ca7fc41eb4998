/** The expectations of a simulation, which are evaluated at its end. */
import { invalidArgument } from '../../../common/model/check-arguments.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { unknownNode } from '../faults/check-fault.ts'
import type { RunHints } from '../run-stats/run-hints.ts'
import type { RunStats } from '../run-stats/run-stats.ts'
import { toMicros } from '../time/micros.ts'
import type { World } from '../world.ts'
import { SimulationError } from './simulation-error.ts'

/** The parts of the simulation that expectations use. */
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

/** Evaluates an expectation. Returns a description of the mismatch, or undefined if it is met. */
type Evaluate = () => string | undefined

interface Verdicts {
  readonly evaluate: Evaluate
  /**
   * Like `evaluate`, but for a run in progress: reports only a mismatch that no later event can
   * fix.
   */
  readonly evaluateEarly: Evaluate
  /** Returns whether fewer values have arrived than the marbles expect. */
  readonly isShort?: () => boolean
}

interface Pending extends Verdicts {
  readonly name: string
  readonly untilMs: number
  /** The stack of the `toBe` call. */
  readonly callSite: { readonly stack: string }
}

/**
 * A failed expectation. `error` builds the error lazily, so it includes values that arrived late.
 */
export interface FailedExpectation {
  readonly isShort: () => boolean
  readonly error: () => SimulationError
}

const NEVER_SHORT = (): boolean => false

/**
 * Collects a run's expectations. Each `expect…` method calls `announce`, and its `toBe` calls
 * `add`.
 */
export class PendingExpectations {
  readonly #host: ExpectationHost
  readonly #pending: Pending[] = []
  readonly #names = new Map<Announced, string>()
  /**
   * The expectations whose `toBe` has not been called. They would always pass, so they are an
   * error.
   */
  readonly #unset = new Set<Announced>()

  constructor(host: ExpectationHost) {
    this.#host = host
  }

  /** The time by which all expectations can be evaluated. */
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

  /** @throws SimulationError for the first expectation that can no longer be met */
  failEarly(): void {
    for (const one of this.#pending) {
      const detail = one.evaluateEarly()
      if (detail !== undefined) throw this.#errorOf(one, this.#host.nowMs, detail)
    }
  }

  /**
   * Throws for an unknown pid, because an expectation of silence would always pass on a nonexistent
   * node.
   */
  checkPid(pid: Pid): void {
    const { pids } = this.#host
    if (pids.includes(pid)) return
    throw invalidArgument('world', [unknownNode(pid, pids)])
  }

  /**
   * @returns the first failed expectation, if any. Its error has the stack of its `toBe` call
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
      runStats.untested(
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
