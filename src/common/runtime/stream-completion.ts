/**
 * Lets an operator delay an error while a closing node completes its streams.
 *
 * A node completes its inbox before it emits `closed`, so that buffering operators can flush. An
 * error in between would come too early for `takeUntil(node.closed)` to suppress it. An operator
 * does not know which node its source belongs to. But both steps happen in one synchronous call, so
 * one module variable serves all nodes.
 */
import { Observable, Subject } from 'rxjs'
import { inSubscriberContext } from './subscriber-context.ts'

/**
 * A Subject that completes when the outermost call of `completeStreams` returns. It is undefined
 * outside that call.
 */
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
 * Completes after the node has emitted `closed` if a node is completing its streams, and otherwise
 * at once. It does not wait if there is a `catchError` downstream, because `takeUntil(node.closed)`
 * would then cut off its fallback.
 */
export function afterStreamCompletion(): Observable<never> {
  return new Observable((subscriber) => {
    if (completion === undefined || leadsToCatchError(subscriber)) return subscriber.complete()
    return inSubscriberContext(completion).subscribe(subscriber)
  })
}

/**
 * Returns whether there is a `catchError` downstream. In RxJS 7, its subscriber can be recognised
 * because it overrides `_error` but not `_next`.
 */
function leadsToCatchError(subscriber: object | null | undefined): boolean {
  for (let link = subscriber; link; link = Reflect.get(link, 'destination')) {
    if (overrides(link, '_error') && !overrides(link, '_next')) return true
  }
  return false
}

function overrides(object: object, method: string): boolean {
  return Reflect.get(object, method) !== Object.getPrototypeOf(object)?.[method]
}
