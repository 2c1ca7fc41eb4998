/** The context of one call of a handler. */
import type { HandlerContext } from '../ports/flow-port.ts'

/** Creates its signal at the first read: that costs more than a small request, and few read it. */
export class CallContext implements HandlerContext {
  #controller: AbortController | undefined
  #isAborted = false

  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    if (this.#isAborted) this.#controller.abort()
    return this.#controller.signal
  }

  abort(): void {
    this.#isAborted = true
    this.#controller?.abort()
  }
}
