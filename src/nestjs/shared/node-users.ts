/** What must finish before `ClusterModule` closes a node. */
import { type Observable, type Subscription, merge } from 'rxjs'
import { ChurnSet } from '../../common/base/churn-map.ts'
import { promiseOf } from '../../common/base/promise-of.ts'

interface NodeUsers {
  /** Counts the senders of parked events, which gives each a name. */
  senders: number
  readonly servers: Set<{ close(): Promise<void> }>
  /** The waiting events of each server. */
  readonly queues: Set<{ readonly isFull: boolean }>
  /** Emitted events that are on their way. Each subscription ends with its event. */
  readonly events: ChurnSet<Subscription>
  /** Each completes when the queued events of a decoupled client have ended. */
  readonly flushes: Set<Observable<unknown>>
}

const users = new WeakMap<object, NodeUsers>()

/** Servers and clients are created outside the injector, so they register here. */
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

/** Resolves once the events that are on their way now have ended. */
export async function whenSent(
  events: Iterable<Subscription>,
  flushes: Iterable<Observable<unknown>>,
): Promise<void> {
  const endOf = (event: Subscription): Promise<void> =>
    promiseOf({ subscribe: ({ complete }) => event.add(complete) })
  await Promise.all([...events].map(endOf))
  // A further `await` would let a close fail a `send` of the same task, which reconnects the client.
  const all = [...flushes]
  if (all.length > 0) await promiseOf(merge(...all))
}
