/** The expectations of a simulation, which are evaluated at its end. */
import { invalidArgument } from '../../../common/model/check-arguments.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { unknownNode } from '../faults/check-fault.ts'
import type { World } from '../world.ts'
import { SimulationError } from './simulation-error.ts'

/** The part of a world that expectations need. */
export interface ExpectationHost extends Pick<
  World,
  'alive' | 'as' | 'nowMs' | 'pids' | 'seed' | 'trace'
> {
  readonly schedule: World['at']
}

/** What an `expect…` method returns. */
interface Announced {
  toBe(...args: never[]): void
}

/** Returns what is wrong, if anything. */
type Evaluate = () => string | undefined

interface Pending {
  readonly name: string
  readonly untilMs: number
  /** Its stack begins where `toBe` was called. */
  readonly callSite: { readonly stack: string }
  readonly evaluate: Evaluate
}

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

  add(expectation: Announced, untilMs: number, evaluate: Evaluate): void {
    this.#pending.push(this.#complete(expectation, untilMs, evaluate))
  }

  addFirst(expectation: Announced, untilMs: number, evaluate: Evaluate): void {
    this.#pending.unshift(this.#complete(expectation, untilMs, evaluate))
  }

  /** An expectation of a node that does not exist would always hold. */
  checkPid(pid: Pid): void {
    const { pids } = this.#host
    if (pids.includes(pid)) return
    throw invalidArgument('world', [unknownNode(pid, pids)])
  }

  /**
   * @throws SimulationError for the first violation, if any; its stack is that of its `toBe`;
   *   ClusterError `INVALID_ARGUMENT` for an expectation without `toBe`
   */
  evaluate(): void {
    for (const expectation of this.#unset) {
      throw invalidArgument(this.#names.get(expectation) as string, [
        'this expectation is incomplete: call toBe(marbles) on it, or remove it',
      ])
    }
    for (const { name, callSite, evaluate } of this.#pending) {
      const detail = evaluate()
      if (detail === undefined) continue
      const { nowMs: atMs, seed } = this.#host
      const error = new SimulationError({ atMs, check: name, detail }, seed)
      const frames = callSite.stack.split('\n').slice(1).join('\n')
      error.stack = `${String(error)}\n${frames}`
      throw error
    }
  }

  #complete(expectation: Announced, untilMs: number, evaluate: Evaluate): Pending {
    this.#unset.delete(expectation)
    const callSite = { stack: '' }
    Error.captureStackTrace(callSite, expectation.toBe)
    return { name: this.#names.get(expectation) as string, untilMs, callSite, evaluate }
  }
}
