/** The context object that a handler receives with each call. */
import type { Environment } from '../ports/environment.ts'
import type { HandlerContext } from '../ports/flow-port.ts'

const contexts = new WeakMap<AbortSignal, CallContext>()
let lastOrder = 0

/** Returns the sequence number of the most recently started handler, job or `update` callback. */
export function latestCallOrder(): number {
  return lastOrder
}

/** Returns a new sequence number for a call that starts now. */
export function nextCallOrder(): number {
  return ++lastOrder
}

/** Given a handler's signal, returns the time left until that handler's deadline, if it has one. */
export function remainingMsOf(signal: AbortSignal): number | undefined {
  return contexts.get(signal)?.remainingMs
}

/** Given a handler's signal, returns that handler's context, if it has a deadline. */
export function contextOf(signal: AbortSignal): CallContext | undefined {
  return contexts.get(signal)
}

/**
 * The context of one handler call. Its `signal` is created lazily, because it costs more than a
 * small request, and few handlers read it.
 */
export class CallContext implements HandlerContext {
  /** Whether the call has ended, because the handler has its result or the caller has gone. */
  hasEnded = false
  #onEnded: ((wasLeft: boolean) => void)[] | undefined
  #controller: AbortController | undefined
  #isAborted = false
  #clock: Pick<Environment, 'monotonicMs'> | undefined
  #deadlineMs = 0
  readonly #order = nextCallOrder()

  /** The call's sequence number, which increases with each call in this process. */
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
