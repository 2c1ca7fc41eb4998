/** Allows one handler for each request name on an inbox, since two would both run each request. */
import { invalidArgument } from '../../common/model/check-arguments.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import { Subscription } from 'rxjs'

/** The names of the requests that have a handler, by inbox. */
const HANDLED = new WeakMap<object, Set<string>>()

/**
 * Registers a handler until the result is unsubscribed.
 * @throws ClusterError `INVALID_ARGUMENT` if the request already has one
 */
export function listHandler({ inbox }: Pick<Mailbox, 'inbox'>, name: string): Subscription {
  const names = HANDLED.get(inbox) ?? new Set()
  if (names.has(name)) {
    throw invalidArgument('handle', [
      `the request "${name}" is already served on this mailbox: subscribe only once, and if a ` +
        'dev server has reloaded this module, close the former node and open a new one',
    ])
  }
  HANDLED.set(inbox, names.add(name))
  return new Subscription(() => names.delete(name))
}
