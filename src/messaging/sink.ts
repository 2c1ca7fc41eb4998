/** Sinks of operators, for values that are not part of the result. */
import type { Observer } from 'rxjs'

/**
 * Receives values: a Subject, an observer with `next`, or a function. One that throws ends the
 * stream of its operator with that error, as a function of `tap` does.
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
