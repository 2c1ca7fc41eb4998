/** Sinks of operators, for values that are not part of the result. */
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

/** Passes a value to a sink outside an operator. If the sink throws, the subscriber errors. */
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
