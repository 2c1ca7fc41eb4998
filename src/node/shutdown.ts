/**
 * Closes a node: waits up to `closeTimeoutMs` until nothing is in flight, disconnects, completes
 * the streams.
 */
import { closePromise } from '../common/base/promise-of.ts'
import { AsyncSubject, type Observable, Subscription, finalize } from 'rxjs'
import type { Channels } from './channels/channels.ts'
import { warnOfSlowClose } from './sending/slow-close.ts'
import type { Environment } from '../common/ports/environment.ts'

/** How long `close` waits for the folders of replicas, in case a disk has stalled. */
const RELEASE_MS_MAX = 5_000

/** Takes the parts of a node through the phases of closing. */
export class Shutdown {
  /** Emits when the node begins to close, and to later subscribers at once. */
  readonly started = new AsyncSubject<void>()
  /** Whether handlers are running that `close` waits for. They may still send. */
  hasHandlers: () => boolean = () => false
  /** The jobs of `onOneNode` that `close` waits for. */
  jobNames: () => readonly string[] = () => []
  readonly #environment: Environment
  readonly #timeoutMs: number
  readonly #channels: Channels
  readonly #complete: () => void
  readonly #holds = new Set<Subscription>()
  #unreleased = 0
  #phase: 'open' | 'draining' | 'tearing-down' | 'closed' = 'open'
  #promise: Promise<void> | undefined
  #resolve: () => void = () => undefined
  #timer: { unsubscribe(): void } | undefined

  /** @param complete completes the streams of the node */
  constructor(
    environment: Environment,
    timeoutMs: number,
    channels: Channels,
    complete: () => void,
  ) {
    this.#environment = environment
    this.#timeoutMs = timeoutMs
    this.#channels = channels
    this.#complete = complete
  }

  get isStarted(): boolean {
    return this.#phase !== 'open'
  }

  /** Starts to close. Every call returns the same promise. */
  start(): Promise<void> {
    if (this.#promise !== undefined) return this.#promise
    // Set first: a subscriber of `started` may call `close` again.
    this.#promise = closePromise((resolve) => (this.#resolve = resolve))
    this.#phase = 'draining'
    const timer = this.#environment.scheduler.schedule(() => this.#tearDown(), this.#timeoutMs)
    timer.add(warnOfSlowClose(this.#environment, this.#timeoutMs, this.#channels, this.jobNames))
    this.#timer = timer
    const starting = this.#addHold()
    this.started.next()
    this.started.complete()
    if (!this.hasHandlers()) this.#channels.stop()
    starting.unsubscribe()
    return this.#promise
  }

  /** See `NodeServices.holdClose`. */
  hold(work: Observable<unknown>): Subscription {
    const hold = this.#addHold()
    const held = work.pipe(finalize(() => hold.unsubscribe()))
    hold.add(this.started.subscribe(() => hold.add(held.subscribe())))
    return hold
  }

  /** See `NodeServices.awaitRelease`. */
  awaitRelease(released: Observable<unknown>): void {
    this.#unreleased++
    const complete = (): void => {
      if (--this.#unreleased > 0 || this.#phase !== 'closed') return
      this.#timer?.unsubscribe()
      this.#resolve()
    }
    released.subscribe({ complete })
  }

  #addHold(): Subscription {
    const hold: Subscription = new Subscription(() => {
      this.#holds.delete(hold)
      if (this.#holds.size > 0 || this.#phase !== 'draining') return
      // A durable change may begin while the envelopes drain.
      this.#channels.drain(() => this.#holds.size === 0 && this.#tearDown())
    })
    this.#holds.add(hold)
    return hold
  }

  #tearDown(): void {
    if (this.#phase !== 'draining') return
    this.#phase = 'tearing-down'
    this.#timer?.unsubscribe()
    for (const hold of this.#holds) hold.unsubscribe()
    this.#channels.close(() => this.#onReceiverClosed())
  }

  #onReceiverClosed(): void {
    if (this.#phase !== 'tearing-down') return
    this.#phase = 'closed'
    this.#complete()
    if (this.#unreleased === 0) return this.#resolve()
    this.#timer = this.#environment.scheduler.schedule(() => {
      this.#environment.warn?.(
        `a replica's storage is still open ${RELEASE_MS_MAX} ms after its node closed`,
      )
      this.#resolve()
    }, RELEASE_MS_MAX)
  }
}
