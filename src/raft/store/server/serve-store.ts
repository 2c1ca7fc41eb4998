/** Routes a group's requests to the store that is open on a node. */
import { Observable, takeUntil, throwError } from 'rxjs'
import { groupChannel, nodePart } from '../../../common/ports/node-services.ts'
import type { GroupMailbox } from '../../replication/replica.ts'
import type { StoreServer } from './store-server.ts'
import { closedError } from '../client/shared/store-access.ts'
import { handle } from '../../../services/requests/handle.ts'
import { storeRequests } from '../client/shared/store-requests.ts'

type Servers = Map<string, StoreServer | undefined>

/** Each node's servers, keyed by group. A closed store leaves its group mapped to `undefined`. */
const serversOf = nodePart((): Servers => new Map())

/** Routes the group's requests to `server` while the result is subscribed to. */
export function serveStore(
  mailbox: GroupMailbox,
  group: string,
  server: StoreServer,
): Observable<never> {
  return new Observable(() => {
    const servers = serversOf(mailbox)
    const isHandled = servers.has(group)
    servers.set(group, server)
    if (!isHandled) handleRequests(mailbox, group, servers)
    return () => {
      if (servers.get(group) === server) servers.set(group, undefined)
    }
  })
}

/**
 * Handles a group's requests until the node closes. Clients of a closed store thus get `CLOSED`,
 * and try another member without waiting for a timeout.
 */
function handleRequests(mailbox: GroupMailbox, group: string, servers: Servers): void {
  handle(
    groupChannel(mailbox, 'store', group),
    storeRequests(group),
    ({ msg, pid }) => servers.get(group)?.answer(msg, pid) ?? throwError(closedError),
  )
    .pipe(takeUntil(mailbox.closed))
    .subscribe()
}
