/** Allows one handler for each request name on an inbox, since two would both run each request. */
import { type Subscriber, Subscription } from 'rxjs'
import { remember } from '../../common/base/remember.ts'
import { invalidArgument } from '../../common/model/check-arguments.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'

/** The subscribers of `handle`, by inbox and then by request name. */
const HANDLERS = new WeakMap<object, Map<string, object>>()
/** The names whose handlers have ended or are draining, by inbox. */
const FORMER_NAMES = new WeakMap<object, Map<string, true>>()
/** An application may create names without end, so only the latest ones are remembered. */
const FORMER_NAMES_MAX = 256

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
  return new Subscription(() => {
    if (byName.get(name) === subscriber) byName.delete(name)
    const formerNames = FORMER_NAMES.get(inbox) ?? new Map<string, true>()
    FORMER_NAMES.set(inbox, formerNames)
    remember(formerNames, name, true, FORMER_NAMES_MAX)
  })
}

/**
 * Returns whether a request name has or had a handler on an inbox. A former handler counts, because
 * it may have run or refused the very envelope that is being delivered.
 */
export function isHandledName({ inbox }: Pick<Mailbox, 'inbox'>, name: string): boolean {
  return HANDLERS.get(inbox)?.has(name) === true || FORMER_NAMES.get(inbox)?.has(name) === true
}
