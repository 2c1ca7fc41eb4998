/** Notices a second handler of one name on one inbox, where both would run each request. */
import { ErrorReports } from '../../common/ports/facilities/error-reports.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import { servicesBehind } from '../../common/ports/node-services.ts'
import { systemEnvironment } from '../../common/runtime/system.ts'

/** The handlers that take requests, by their inbox and their name. */
const HANDLERS = new WeakMap<object, Map<string, Set<unknown>>>()
const OF_NO_NODE = new ErrorReports(systemEnvironment)

/** @returns a function to call when the handler takes no more requests */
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
