/** Adapts a stream to an async iterator. */
import { type Observable, Subscription, fromEvent } from 'rxjs'
import { RingQueue } from '../../../../common/base/ring-queue.ts'
import type { OpenValve } from '../shared/valve.ts'

const DONE = { done: true, value: undefined } as const

interface Reader<T> {
  readonly resolve: (result: IteratorResult<T>) => void
  readonly reject: (error: unknown) => void
}

/**
 * An async iterator that pauses its stream unless a `next` call is pending. An async generator
 * would not do: its `return` waits for a pending `next`, so a quiet stream could not be cancelled.
 */
export class StreamIterator<T> implements AsyncIterableIterator<T> {
  readonly #valve: OpenValve
  readonly #signal: AbortSignal | undefined
  readonly #readers = new RingQueue<Reader<T>>()
  readonly #running = new Subscription()
  #unopened: Observable<T> | undefined
  #failure: { readonly error: unknown } | undefined

  constructor(values: Observable<T>, valve: OpenValve, signal: AbortSignal | undefined) {
    this.#unopened = values
    this.#valve = valve
    this.#signal = signal
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  next(): Promise<IteratorResult<T>> {
    return new Promise((resolve, reject) => {
      this.#readers.push({ resolve, reject })
      if (this.#running.closed) this.#end(this.#failure)
      else if (this.#unopened !== undefined) this.#open(this.#unopened)
      else if (this.#readers.length === 1) this.#valve.release()
    })
  }

  return(): Promise<IteratorResult<T>> {
    this.#end(undefined)
    return Promise.resolve(DONE)
  }

  #open(values: Observable<T>): void {
    this.#unopened = undefined
    const signal = this.#signal
    const abort = (): void => this.#end({ error: signal?.reason })
    if (signal?.aborted === true) return abort()
    if (signal !== undefined) this.#running.add(fromEvent(signal, 'abort').subscribe(abort))
    this.#running.add(
      values.subscribe({
        next: (value) => {
          this.#readers.shift()?.resolve({ done: false, value })
          if (this.#readers.length === 0) this.#valve.hold()
        },
        error: (error: unknown) => this.#end({ error }),
        complete: () => this.#end(undefined),
      }),
    )
  }

  /**
   * Ends the iteration. An error rejects exactly one `next` call: a pending one, or else the
   * following one.
   */
  #end(failure: { readonly error: unknown } | undefined): void {
    this.#running.unsubscribe()
    this.#failure = this.#readers.length === 0 ? failure : undefined
    if (failure !== undefined) this.#readers.shift()?.reject(failure.error)
    for (const { resolve } of this.#readers.drain()) resolve(DONE)
  }
}
