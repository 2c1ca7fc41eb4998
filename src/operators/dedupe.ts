/** The operator `dedupe`. */
import { type MonoTypeOperatorFunction, defer, filter } from 'rxjs'
import { checkArgument, integerFrom } from '../common/model/check-arguments.ts'
import { DedupeWindow } from './internal/dedupe-window.ts'
import type { Envelope } from '../common/model/envelope.ts'

/**
 * Drops an envelope if it duplicates one of the last `window` distinct envelopes.
 *
 * ```ts usage
 * node.inbox
 *   .pipe(dedupe(1_000))
 *   .subscribe(({ pid, msg }) => console.log(pid, msg))
 * ```
 *
 * ```marbles
 * # the second a is a duplicate; the third passes because a has left the window
 * dedupe 3
 * source  -a-b-a-c-d-a-|
 * ----
 * result  -a-b---c-d-a-|
 * ```
 *
 * Two envelopes are the same if their `pid`, `incarnation` and `msgId` are equal; messages are not
 * compared. A duplicate does not extend the original's time in the window. Each subscription has
 * its own window, which holds one short string per envelope. Completion and errors pass through.
 *
 * A node delivers each envelope once, so you only need this operator if senders repeat a `msgId`
 * themselves.
 *
 * @param window how many distinct envelopes to remember across all senders: an integer of at least
 *   1
 */
export function dedupe<
  E extends Pick<Envelope, 'pid' | 'msgId'> & { readonly incarnation: string },
>(window: number): MonoTypeOperatorFunction<E> {
  checkArgument('dedupe', 'window', window, integerFrom({ min: 1 }))
  return (source) =>
    defer(() => {
      const seen = new DedupeWindow(window)
      return source.pipe(
        filter(({ pid, incarnation, msgId }) => seen.add(`${pid} ${msgId} ${incarnation}`)),
      )
    })
}
