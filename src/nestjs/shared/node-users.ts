/** What must finish before `ClusterModule` closes a node. */
import { type Observable, type Subscription, merge } from 'rxjs'
import { ChurnSet } from '../../common/base/churn-map.ts'
import { promiseOf } from '../../common/base/promise-of.ts'

interface NodeUsers {
  /** The number of `ParkedEvents` senders created so far, used to give each a unique name. */
  senders: number
  readonly servers: Set<{ close(): Promise<void> }>
  /** The waiting events of each server. */
  readonly queues: Set<{ readonly isFull: boolean }>
  /**
   * A subscription for each pending `emit` or resend. A decoupled `emit` ends once it is queued.
   */
  readonly events: ChurnSet<Subscription>
  /** Each completes when the queued events of a decoupled client have ended. */
  readonly flushes: Set<Observable<unknown>>
}

const users = new WeakMap<object, NodeUsers>()

/** Returns a node's registry of servers and clients, which are created outside Nest's injector. */
export function usersOf(node: object): NodeUsers {
  const found = users.get(node) ?? {
    senders: 0,
    servers: new Set(),
    queues: new Set(),
    events: new ChurnSet(),
    flushes: new Set(),
  }
  users.set(node, found)
  return found
}

/** Resolves once the currently pending events have ended. */
export async function whenSent(
  events: Iterable<Subscription>,
  flushes: Iterable<Observable<unknown>>,
): Promise<void> {
  const endOf = (event: Subscription): Promise<void> =>
    promiseOf({ subscribe: ({ complete }) => event.add(complete) })
  await Promise.all([...events].map(endOf))
  // Do not `await` if there is nothing to flush. The extra microtask would let `close` fail a
  // `send` that reconnects the client in the same task.
  const all = [...flushes]
  if (all.length > 0) await promiseOf(merge(...all))
}
