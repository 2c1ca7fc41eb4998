/** Allows one handler for each request name on an inbox, since two would both run each request. */
import { type Subscriber, Subscription } from 'rxjs'
import { invalidArgument } from '../../common/model/check-arguments.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'

/** The subscribers of `handle`, by inbox and then by request name. */
const HANDLERS = new WeakMap<object, Map<string, object>>()

/**
 * Registers a handler until the result is unsubscribed.
 * @throws ClusterError `INVALID_ARGUMENT` if the request already has one
 */
export function listHandler(
  { inbox }: Pick<Mailbox, 'inbox'>,
  name: string,
  subscriber: Subscriber<never>,
): Subscription {
  const byName = HANDLERS.get(inbox) ?? new Map<string, object>()
  const former = byName.get(name)
  // Ignore a handler that has ended, because its observer may subscribe again before its teardown.
  if (former !== undefined && Reflect.get(former, 'isStopped') !== true) {
    throw invalidArgument('handle', [
      `the request "${name}" is already served on this mailbox: subscribe only once, and if a ` +
        'dev server has reloaded this module, close the former node and open a new one',
    ])
  }
  HANDLERS.set(inbox, byName.set(name, subscriber))
  return new Subscription(() => byName.get(name) === subscriber && byName.delete(name))
}

/** Returns whether a request name has a handler on an inbox. */
export function hasHandler({ inbox }: Pick<Mailbox, 'inbox'>, name: string): boolean {
  return HANDLERS.get(inbox)?.has(name) === true
}
