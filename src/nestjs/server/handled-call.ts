/**
 * Records metrics and traces for the outcome of one message or event. The stream cannot, because it
 * sees a handler's error as a value.
 */
import type { Subscription } from 'rxjs'
import { messageOf } from '../../common/base/thrown-text.ts'
import { type CallMeter, codeOf } from '../../services/flow/call-meters.ts'
import type { Envelope } from '../../common/model/envelope.ts'
import type { FailOperation } from '../../common/runtime/diagnostics.ts'
import type { Results } from '../shared/replies.ts'

/**
 * Measures one handler call. The call counts as waiting until `start`, and its duration ends at the
 * handler's first result.
 */
export class HandledCall implements Results {
  readonly #meter: CallMeter
  readonly #request: Envelope | undefined
  readonly #startMs: number
  #answeredMs: number | undefined
  #failure: { readonly code: string; readonly message: string } | undefined
  #results: Results | undefined
  #owner: Subscription | undefined
  #failSpan: FailOperation | undefined

  /** @param request set if the results go back to the sender */
  constructor(meter: CallMeter, request?: Envelope) {
    this.#meter = meter
    this.#request = request
    this.#startMs = meter.start()
    meter.wait(1)
  }

  /** @param owner closed when the call is cancelled; later results are not counted */
  start(results: Results, owner: Subscription, failSpan: FailOperation | undefined): void {
    this.#results = results
    this.#owner = owner
    this.#failSpan = failSpan
    this.#meter.wait(-1)
  }

  next(value: unknown): void {
    this.#onAnswer()
    this.#results?.next(value)
  }

  resolve(value: unknown): void {
    this.#onAnswer()
    this.#results?.resolve(value)
  }

  complete(): void {
    this.#onAnswer()
    this.#results?.complete()
  }

  error(error: unknown, code?: string): void {
    this.fail(error, code)
    this.#results?.error(error)
  }

  /** Records why the call failed. Only the first reason is kept. */
  fail(error: unknown, code: string = codeOf(error)): void {
    if (this.#failure !== undefined || this.#owner?.closed === true) return
    this.#onAnswer()
    const failure = (this.#failure = { code, message: messageOf(error) })
    this.#failSpan?.(failure)
    const request = this.#request
    if (request !== undefined) this.#meter.onFailedAnswer(request.pid, request.msgId, failure)
  }

  /** Records the outcome. Call it once, when the handler has ended or will never start. */
  end(): void {
    const meter = this.#meter
    if (this.#results === undefined) meter.wait(-1)
    if (this.#failure !== undefined) meter.fail(this.#startMs, this.#failure, this.#answeredMs)
    else if (this.#answeredMs !== undefined) meter.succeed(this.#startMs, this.#answeredMs)
    else meter.cancel(this.#startMs)
  }

  #onAnswer(): void {
    if (this.#owner?.closed !== true) this.#answeredMs ??= this.#meter.nowMs()
  }
}
