/**
 * Warns of two handlers for the same request name on one inbox, since both would run each request.
 */
import { ErrorReports } from '../../common/ports/facilities/error-reports.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import { servicesBehind } from '../../common/ports/node-services.ts'
import { systemEnvironment } from '../../common/runtime/system.ts'

/** The active handlers, keyed by inbox and then by request name. */
const HANDLERS = new WeakMap<object, Map<string, Set<unknown>>>()
const OF_NO_NODE = new ErrorReports(systemEnvironment)

/** Registers a handler, and warns if it is a duplicate. @returns a function that unregisters it */
export function listHandler(mailbox: Pick<Mailbox, 'inbox'>, name: string): () => void {
  const byName = HANDLERS.get(mailbox.inbox) ?? new Map<string, Set<unknown>>()
  const handlers = byName.get(name) ?? new Set()
  HANDLERS.set(mailbox.inbox, byName.set(name, handlers))
  if (handlers.size > 0) {
    const errors = servicesBehind(mailbox)?.errors ?? OF_NO_NODE
    errors.warnOnce(
      `second handler ${name}`,
      `the request "${name}" has a second handler on one mailbox, so each request to this pid ` +
        'runs twice: subscribe to handle() only once, and end the former subscription first',
    )
  }
  const unlist = (): void => {
    if (handlers.delete(unlist) && handlers.size === 0) byName.delete(name)
  }
  handlers.add(unlist)
  return unlist
}
