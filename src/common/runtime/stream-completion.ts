/**
 * Lets an operator hold an error while a node completes its streams.
 *
 * A node completes its inbox before it emits `closed`, so that buffers can deliver their rest. An
 * error in between would come too early for `takeUntil(node.closed)`. An operator does not know the
 * node behind its source, but both steps happen in one call, so one variable serves all nodes.
 */
import { EMPTY, type Observable, Subject, defer } from 'rxjs'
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

/** Completes after `closed` if a node is completing its streams, and otherwise at once. */
export function afterStreamCompletion(): Observable<never> {
  return defer(() => (completion === undefined ? EMPTY : inSubscriberContext(completion)))
}
