/**
 * Closes a node: waits up to `closeTimeoutMs` until nothing is in flight, disconnects, completes
 * the streams.
 */
import { AsyncSubject, type Observable, Subscription, finalize } from 'rxjs'
import type { Dispatcher } from './sending/dispatcher.ts'
import type { Environment } from '../ports/environment.ts'
import type { ReceiverDriver } from './receiving/receiver-driver.ts'

/** How long BYE and LEAVE may take to leave. */
const LINGER_MS = 200

/** Takes the parts of a node through the phases of closing. */
export class Shutdown {
  /** Emits when the node begins to close, and to later subscribers at once. */
  readonly started = new AsyncSubject<void>()
  readonly #environment: Environment
  readonly #timeoutMs: number
  readonly #dispatcher: Dispatcher
  readonly #receiver: ReceiverDriver
  readonly #complete: () => void
  readonly #holds = new Set<Subscription>()
  #phase: 'open' | 'draining' | 'tearing-down' | 'closed' = 'open'
  #promise: Promise<void> | undefined
  #resolve: () => void = () => undefined
  #timer: { unsubscribe(): void } | undefined

  /** @param complete completes the streams of the node */
  constructor(
    environment: Environment,
    timeoutMs: number,
    dispatcher: Dispatcher,
    receiver: ReceiverDriver,
    complete: () => void,
  ) {
    this.#environment = environment
    this.#timeoutMs = timeoutMs
    this.#dispatcher = dispatcher
    this.#receiver = receiver
    this.#complete = complete
  }

  get isStarted(): boolean {
    return this.#phase !== 'open'
  }

  /** Starts to close. Every call returns the same promise. */
  start(): Promise<void> {
    this.#promise ??= new Promise((resolve) => {
      this.#resolve = resolve
      this.#phase = 'draining'
      this.#timer = this.#environment.scheduler.schedule(() => this.#tearDown(), this.#timeoutMs)
      const starting = this.#addHold()
      this.started.next()
      this.started.complete()
      starting.unsubscribe()
    })
    return this.#promise
  }

  /** See `NodeServices.holdClose`. */
  hold(work: Observable<unknown>): Subscription {
    const hold = this.#addHold()
    const held = work.pipe(finalize(() => hold.unsubscribe()))
    hold.add(this.started.subscribe(() => hold.add(held.subscribe())))
    return hold
  }

  #addHold(): Subscription {
    const hold: Subscription = new Subscription(() => {
      this.#holds.delete(hold)
      if (this.#holds.size > 0 || this.#phase !== 'draining') return
      this.#dispatcher.drain(() => this.#tearDown())
    })
    this.#holds.add(hold)
    return hold
  }

  #tearDown(): void {
    if (this.#phase !== 'draining') return
    this.#phase = 'tearing-down'
    this.#timer?.unsubscribe()
    for (const hold of this.#holds) hold.unsubscribe()
    this.#dispatcher.close()
    this.#receiver.close(LINGER_MS, () => this.#onReceiverClosed())
  }

  #onReceiverClosed(): void {
    if (this.#phase !== 'tearing-down') return
    this.#phase = 'closed'
    this.#complete()
    this.#resolve()
  }
}
