/** A read-only view of a `BehaviorSubject`. */
import { type BehaviorSubject, Observable, type Subscription } from 'rxjs'
import {
  SUBSCRIBE_BARE,
  inSubscriberContext,
  subscribeBare,
} from '../runtime/subscriber-context.ts'

/**
 * Emits the current value and all later ones, and exposes the current `value`, but has no `next`.
 */
export class ReadOnlySubject<T> extends Observable<T> {
  readonly #subject: BehaviorSubject<T>

  constructor(subject: BehaviorSubject<T>) {
    super((subscriber) => inSubscriberContext(subject).subscribe(subscriber))
    this.#subject = subject
  }

  get value(): T {
    return this.#subject.value
  }

  [SUBSCRIBE_BARE](next: (value: T) => void): Subscription {
    return subscribeBare(this.#subject, next)
  }
}
