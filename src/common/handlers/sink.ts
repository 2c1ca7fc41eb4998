/**
 * Sinks: the callbacks or observers to which an operator passes values that are not part of its
 * result, such as rejected messages.
 */
import type { Observer } from 'rxjs'

/**
 * A receiver of values: a Subject, an observer with `next`, or a function. If a sink throws, the
 * operator's stream errors with that error, just as it would with `tap`.
 */
export type Sink<T> = Pick<Observer<T>, 'next'> | ((value: T) => void)

/** Passes a value to a sink, if there is one. */
export function emitTo<T>(sink: Sink<T> | undefined, value: T): void {
  if (typeof sink === 'function') sink(value)
  else sink?.next(value)
}

/**
 * Like `emitTo`, but if the sink throws, the error goes to `subscriber`. Use it where no RxJS
 * operator would catch the error.
 */
export function emitOrFail<T>(
  subscriber: Pick<Observer<never>, 'error'>,
  sink: Sink<T> | undefined,
  value: T,
): void {
  try {
    emitTo(sink, value)
  } catch (error) {
    subscriber.error(error)
  }
}
