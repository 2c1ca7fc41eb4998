/** The context of one call of a handler. */
import type { Environment } from '../ports/environment.ts'
import type { HandlerContext } from '../ports/flow-port.ts'

const contexts = new WeakMap<AbortSignal, CallContext>()
let lastOrder = 0

/** Returns the `order` of the latest call of a handler, a job or the function of an `update`. */
export function latestCallOrder(): number {
  return lastOrder
}

/** Returns the `order` of a call that begins now. */
export function nextCallOrder(): number {
  return ++lastOrder
}

/** Returns the time that is left to the handler whose signal this is, if it has a deadline. */
export function remainingMsOf(signal: AbortSignal): number | undefined {
  return contexts.get(signal)?.remainingMs
}

/** Returns the context of the handler whose signal this is, if it has a deadline. */
export function contextOf(signal: AbortSignal): CallContext | undefined {
  return contexts.get(signal)
}

/** Creates the signal lazily: it costs more than a small request, and few handlers read it. */
export class CallContext implements HandlerContext {
  /** Whether the handler has its result, or its caller has left. */
  hasEnded = false
  #onEnded: ((wasLeft: boolean) => void)[] | undefined
  #controller: AbortController | undefined
  #isAborted = false
  #clock: Pick<Environment, 'monotonicMs'> | undefined
  #deadlineMs = 0
  readonly #order = nextCallOrder()

  /** Grows from call to call, in this process. */
  get order(): number {
    return this.#order
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController()
      if (this.#clock !== undefined) contexts.set(this.#controller.signal, this)
    }
    if (this.#isAborted) this.#controller.abort()
    return this.#controller.signal
  }

  get remainingMs(): number | undefined {
    return this.#clock && Math.max(0, Math.ceil(this.#deadlineMs - this.#clock.monotonicMs()))
  }

  setDeadline(clock: Pick<Environment, 'monotonicMs'>, deadlineMs: number): void {
    this.#clock = clock
    this.#deadlineMs = deadlineMs
  }

  whenEnded(listener: (wasLeft: boolean) => void): void {
    ;(this.#onEnded ??= []).push(listener)
  }

  end(wasLeft: boolean): void {
    if (this.hasEnded) return
    this.hasEnded = true
    if (this.#onEnded !== undefined) for (const listener of this.#onEnded) listener(wasLeft)
  }

  abort(): void {
    this.#isAborted = true
    this.end(true)
    this.#controller?.abort()
  }
}
