/**
 * Closes a node: waits up to `closeTimeoutMs` for its running work and then for the envelopes in
 * flight, disconnects, and completes the streams.
 */
import { closePromise } from '../common/base/promise-of.ts'
import { AsyncSubject, Observable } from 'rxjs'
import type { Channels } from './channels/channels.ts'
import { warnOfSlowClose } from './sending/slow-close.ts'
import { type Environment, runTask } from '../common/ports/environment.ts'
import { RunningWork } from '../common/ports/facilities/running-work.ts'

/** How long `close` waits for the folders of replicas, in case a disk has stalled. */
const RELEASE_MS_MAX = 5_000

/** Takes the parts of a node through the phases of closing. */
export class Shutdown {
  /** Emits when the node begins to close, and to later subscribers at once. */
  readonly started = new AsyncSubject<void>()
  readonly work: RunningWork
  readonly #environment: Environment
  readonly #timeoutMs: number
  readonly #channels: Channels
  readonly #complete: () => void
  #unreleased = 0
  #phase: 'open' | 'draining' | 'tearing-down' | 'closed' = 'open'
  #promise: Promise<void> | undefined
  /** Completes when the promise of `close` has been resolved. */
  readonly #resolved = new AsyncSubject<never>()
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
    this.work = new RunningWork({ scheduler: environment.scheduler, timeoutMs })
  }

  get isStarted(): boolean {
    return this.#phase !== 'open'
  }

  /** Starts to close. Every call returns the same promise. */
  start(): Promise<void> {
    if (this.#promise !== undefined) return this.#promise
    // Set first: a subscriber of `started` may call `close` again.
    this.#promise = closePromise((complete) => void this.#resolved.subscribe({ complete }))
    this.#phase = 'draining'
    const timer = this.#environment.scheduler.schedule(() => this.#tearDown(), this.#timeoutMs)
    const { work } = this
    timer.add(warnOfSlowClose(this.#environment, this.#timeoutMs, this.#channels, work))
    this.#timer = timer
    this.#channels.beginClose()
    this.started.next()
    this.started.complete()
    work.stop()
    // Whatever `close` waits for can still send.
    if (work.awaited.length === 0) this.#channels.stop()
    else work.add({ stage: 'releases', finish: this.#stopSoon() })
    // A durable change may begin while the envelopes drain.
    work.finish(() => this.#channels.drain(() => work.isEmpty && this.#tearDown()))
    return this.#promise
  }

  /** See `NodeServices.awaitRelease`. */
  awaitRelease(released: Observable<unknown>): void {
    this.#unreleased++
    const complete = (): void => {
      if (--this.#unreleased > 0 || this.#phase !== 'closed') return
      this.#timer?.unsubscribe()
      this.#resolved.complete()
    }
    released.subscribe({ complete })
  }

  /** See `NodeServices.afterReleases`. */
  afterReleases(work: () => void): void {
    if (this.#phase === 'closed') this.#resolved.subscribe({ complete: work })
    else work()
  }

  /** Refuses envelopes after this task, in which the code behind the last `await` still runs. */
  #stopSoon(): Observable<never> {
    return new Observable((subscriber) =>
      runTask(this.#environment, () => {
        if (!subscriber.closed) this.#channels.stop()
        subscriber.complete()
      }),
    )
  }

  #tearDown(): void {
    if (this.#phase !== 'draining') return
    this.#phase = 'tearing-down'
    this.#timer?.unsubscribe()
    this.work.abandon()
    this.#channels.close(() => this.#onReceiverClosed())
  }

  #onReceiverClosed(): void {
    if (this.#phase !== 'tearing-down') return
    this.#phase = 'closed'
    this.#complete()
    if (this.#unreleased === 0) return this.#resolved.complete()
    this.#timer = this.#environment.scheduler.schedule(() => {
      this.#environment.warn?.(
        `a replica's storage is still open ${RELEASE_MS_MAX} ms after its node closed`,
      )
      this.#resolved.complete()
    }, RELEASE_MS_MAX)
  }
}
