/** Creates a Subscription for a pause of the inbox: unsubscribing ends the pause. */
/// <reference lib="esnext.disposable" preserve="true" />
import type { Subscription } from 'rxjs'
import { type FormerResume, callableSubscription } from '../../common/compat/node.ts'

/** Resumes when it is unsubscribed, or at the end of the block of a `using` declaration. */
export type Pause = Subscription & Disposable & FormerResume

/** @param resume called once; no class of its own, for the reason given in `common/runtime/runtime.ts` */
export function createPause(resume: () => void): Pause {
  const pause = callableSubscription(resume)
  return Object.assign(pause, { [Symbol.dispose]: () => pause.unsubscribe() })
}
