/** When a part of a node ends with it. */
import { type Observable, asapScheduler, observeOn } from 'rxjs'
import type { Mailbox } from '../../common/ports/mailbox.ts'

/**
 * Emits after all other subscribers of `mailbox.closed`: what ends by `takeUntil(node.closed)` has
 * then completed, and does not error because its replica has closed.
 */
export function closedForOthers({ closed }: Pick<Mailbox, 'closed'>): Observable<void> {
  return closed.pipe(observeOn(asapScheduler))
}
