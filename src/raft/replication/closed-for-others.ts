/** Lets a replica or a store end after everything else that ends with its node. */
import { type Observable, asapScheduler, observeOn } from 'rxjs'
import type { Mailbox } from '../../common/ports/mailbox.ts'

/**
 * Emits after all other subscribers of `mailbox.closed`. Streams with `takeUntil(node.closed)` have
 * completed by then, so they do not error when their replica closes.
 */
export function closedForOthers({ closed }: Pick<Mailbox, 'closed'>): Observable<void> {
  return closed.pipe(observeOn(asapScheduler))
}
