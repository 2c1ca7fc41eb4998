/** The handle that `pause()` returns: a Subscription that resumes the inbox when unsubscribed. */
/// <reference lib="esnext.disposable" preserve="true" />
import { Subscription } from 'rxjs'

/**
 * A pause of the inbox. It ends when unsubscribed, or when its `using` declaration goes out of
 * scope.
 */
export type Pause = Subscription & Disposable

/**
 * Creates a `Pause` without subclassing `Subscription`, because another subclass would slow down
 * all subscriptions (see `common/runtime/runtime.ts`).
 *
 * @param resume called once, when the pause ends
 */
export function createPause(resume: () => void): Pause {
  const pause = new Subscription(resume)
  return Object.assign(pause, { [Symbol.dispose]: () => pause.unsubscribe() })
}
