/**
 * Graceful shutdown of a node. Waits up to `closeTimeoutMs` for running work and then for in-flight
 * envelopes, then disconnects and completes the node's streams.
 */
import { closePromise } from '../common/base/promise-of.ts'
import { AsyncSubject, Observable } from 'rxjs'
import type { Channels } from './channels/channels.ts'
import { warnOfSlowClose } from './sending/slow-close.ts'
import { type Environment, runTask } from '../common/ports/environment.ts'
import { RunningWork } from '../common/ports/facilities/running-work.ts'

/**
 * The longest time that `close` waits for Raft replicas to release their data folders, in case a
 * disk has stalled.
 */
const RELEASE_MS_MAX = 5_000

/** The state machine of a node's shutdown: open, draining, tearing down, closed. */
export class Shutdown {
  /** Emits when the node begins to close. A later subscriber is notified immediately. */
  readonly started = new AsyncSubject<void>()
  readonly work: RunningWork
  readonly #environment: Environment
  readonly #timeoutMs: number
  readonly #channels: Channels
  readonly #complete: () => void
  #unreleased = 0
  #phase: 'open' | 'draining' | 'tearing-down' | 'closed' = 'open'
  #promise: Promise<void> | undefined
  /** Completes when the promise returned by `close` resolves. */
  readonly #resolved = new AsyncSubject<never>()
  #timer: { unsubscribe(): void } | undefined

  /** @param complete the callback that completes the node's streams */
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

  /** Starts the shutdown. Every call returns the same promise. */
  start(): Promise<void> {
    if (this.#promise !== undefined) return this.#promise
    // Set the promise first, because a subscriber of `started` may call `close` re-entrantly.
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
    // Stop accepting new envelopes, but only once the running work has finished, since it may still
    // send.
    if (work.awaited.length === 0) this.#channels.stop()
    else work.add({ stage: 'releases', finish: this.#stopSoon() })
    // After draining, tear down only if no work is left: a durable write may have begun meanwhile.
    work.finish(() => this.#channels.drain(() => work.isEmpty && this.#tearDown()))
    return this.#promise
  }

  /** Keeps the promise returned by `close` pending until `released` completes. */
  awaitRelease(released: Observable<unknown>): void {
    this.#unreleased++
    const complete = (): void => {
      if (--this.#unreleased > 0 || this.#phase !== 'closed') return
      this.#timer?.unsubscribe()
      this.#resolved.complete()
    }
    released.subscribe({ complete })
  }

  /** Runs `work` immediately, or after `close` has resolved if the node has already closed. */
  afterReleases(work: () => void): void {
    if (this.#phase === 'closed') this.#resolved.subscribe({ complete: work })
    else work()
  }

  /**
   * Stops accepting envelopes in the next task, so that code after the work's last `await` can
   * still send.
   */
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
