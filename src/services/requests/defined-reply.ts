/** Decodes the reply to a request that has a definition, and records the outcome in the metrics. */
import { Observable, type Observer, type Subscriber, type TeardownLogic } from 'rxjs'
import type { CallMeter } from '../flow/call-meters.ts'
import { ClusterError, withService } from '../../common/model/cluster-error.ts'
import { withMessage } from '../../common/ports/own-marks.ts'
import type { Envelope } from '../../common/model/envelope.ts'
import type { RequestDefinition } from './request-definition.ts'

/**
 * Decodes and measures replies. Each subscription counts as one call, however many attempts it
 * takes.
 */
export function definedReply(
  replies: Observable<Envelope>,
  definition: RequestDefinition,
  meter: CallMeter | undefined,
): Observable<Envelope> {
  return new Observable((subscriber) => {
    if (subscriber.closed) return undefined
    const reader = new ReplyReader(subscriber, definition, meter)
    replies.subscribe(reader)
    return reader
  })
}

/**
 * Does the work of `map` and `tap` in one object, saving a subscription for each. It implements the
 * `Subscriber` methods, so that RxJS does not wrap it.
 */
class ReplyReader implements Observer<Envelope> {
  readonly #subscriber: Subscriber<Envelope>
  readonly #definition: RequestDefinition
  readonly #startMs: number
  /** The call's metrics. Cleared once the outcome is recorded, so that it is counted only once. */
  #meter: CallMeter | undefined

  constructor(
    subscriber: Subscriber<Envelope>,
    definition: RequestDefinition,
    meter: CallMeter | undefined,
  ) {
    this.#subscriber = subscriber
    this.#definition = definition
    this.#meter = meter
    this.#startMs = meter?.start() ?? 0
  }

  get closed(): boolean {
    return this.#subscriber.closed
  }

  next(reply: Envelope): void {
    if (this.closed) return
    let decoded: Envelope
    try {
      decoded = decodeReply(this.#definition, reply)
    } catch (error) {
      return this.error(error)
    }
    this.#takeMeter()?.succeed(this.#startMs)
    this.#subscriber.next(decoded)
  }

  error(error: unknown): void {
    this.#takeMeter()?.fail(this.#startMs, error)
    this.#subscriber.error(withService(error, this.#definition.name))
  }

  complete(): void {
    this.#subscriber.complete()
  }

  add(teardown: TeardownLogic): void {
    if (teardown !== this) this.#subscriber.add(teardown)
  }

  remove(teardown: Exclude<TeardownLogic, void>): void {
    this.#subscriber.remove(teardown)
  }

  unsubscribe(): void {
    this.#takeMeter()?.cancel(this.#startMs)
    this.#subscriber.unsubscribe()
  }

  #takeMeter(): CallMeter | undefined {
    const meter = this.#meter
    this.#meter = undefined
    return meter
  }
}

function decodeReply({ name, decodeReply: decode }: RequestDefinition, reply: Envelope): Envelope {
  const decoded = decode(reply.msg)
  if ('value' in decoded)
    return decoded.value === reply.msg ? reply : withMessage(reply, decoded.value)
  const { issues } = decoded
  const what = `the reply to "${name}" from peer ${reply.pid}`
  const message = `${what} does not match its schema: ${issues[0]}`
  throw new ClusterError('REPLY_INVALID', message, { issues })
}
