/**
 * Lets an operator hold an error while a node completes its streams.
 *
 * A node completes its inbox before it emits `closed`, so that buffers can deliver their rest. An
 * error in between would come too early for `takeUntil(node.closed)`. An operator does not know the
 * node behind its source, but both steps happen in one call, so one variable serves all nodes.
 */
import { Observable, Subject } from 'rxjs'
import { inSubscriberContext } from './subscriber-context.ts'

/** Exists during the outermost call of `completeStreams`, and completes at its end. */
let completion: Subject<never> | undefined

/** Runs `work`, which completes the streams of a node and emits its `closed`. */
export function completeStreams(work: () => void): void {
  if (completion !== undefined) return work()
  const own = new Subject<never>()
  completion = own
  try {
    work()
  } finally {
    completion = undefined
    own.complete()
  }
}

/**
 * Completes after `closed` if a node is completing its streams, and otherwise at once. It does not
 * wait if a `catchError` follows, because `takeUntil(node.closed)` would then cut off its fallback.
 */
export function afterStreamCompletion(): Observable<never> {
  return new Observable((subscriber) => {
    if (completion === undefined || leadsToCatchError(subscriber)) return subscriber.complete()
    return inSubscriberContext(completion).subscribe(subscriber)
  })
}

/** In RxJS 7, the subscriber of `catchError` replaces the method for errors, but not that for values. */
function leadsToCatchError(subscriber: object | null | undefined): boolean {
  for (let link = subscriber; link; link = Reflect.get(link, 'destination')) {
    if (overrides(link, '_error') && !overrides(link, '_next')) return true
  }
  return false
}

function overrides(object: object, method: string): boolean {
  return Reflect.get(object, method) !== Object.getPrototypeOf(object)?.[method]
}
