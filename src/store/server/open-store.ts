/** The creation function `openStore`. */
import type { AnySchema, InputOf, OutputOf } from '../../ports/schema.ts'
import { type GroupMailbox, openReplica } from '../../replication/open-replica.ts'
import type { ReplicatedStore, StoreOptions } from '../client/store.ts'
import type { StoreCommand, StoreResult } from '../state/store-command.ts'
import { CLIENT_RULES, clientSetupOf } from '../client/client-options.ts'
import {
  AN_OBJECT,
  checkArgument,
  checkOptions,
  countFrom,
  numberFrom,
} from '../../model/check-arguments.ts'
import { StoreClient } from '../client/store-client.ts'
import type { StoreReplica } from './local-access.ts'
import type { StoreState } from '../state/store-state.ts'
import { leadStore } from './lead-store.ts'
import { localAccess } from './local-access.ts'
import { serveStore } from './serve-store.ts'
import { storeMachine } from './store-machine.ts'
import { groupChannel } from '../../ports/node-services.ts'

const STORE_BYTES = 256 * 1024 * 1024
const LEASE_MS = 600_000

const LIMITS = { maxStoreBytes: countFrom({ min: 1 }), maxLeaseMs: numberFrom({ min: 1 }) }

/**
 * Opens this node's replica of a key-value store. Every write is on the disks of a majority before
 * it is answered, and every read sees all earlier writes.
 *
 * ```ts usage
 * const storage = fileStorage('data/1')
 * const store = openStore(node, { group: 'orders', members: [1, 2, 3], storage })
 * store.put('orders/1', { state: 'new' }).subscribe(({ revision }) => console.log(revision))
 * store.watch('orders/').subscribe(console.log)
 * ```
 *
 * Keys have 1 to 1,024 bytes; values are what an envelope can carry, up to `maxValueBytes`. The
 * replica also serves the nodes that use `connectStore`.
 *
 * @param mailbox a node; it stays open when the store closes
 * @throws ClusterError `INVALID_ARGUMENT`, as `openReplica` does
 * @see {@link connectStore} is for nodes without a replica.
 */
export function openStore<S extends AnySchema>(
  mailbox: GroupMailbox,
  options: StoreOptions & { readonly schema: S },
): ReplicatedStore<OutputOf<S>, InputOf<S>>
/** Without a schema, any value may be in the store. */
export function openStore(mailbox: GroupMailbox, options: StoreOptions): ReplicatedStore
/** Opens a store of either form. */
export function openStore(mailbox: GroupMailbox, options: StoreOptions): ReplicatedStore {
  checkArgument('openStore', 'options', options, AN_OBJECT)
  const { maxValueBytes, schema, maxStoreBytes, maxLeaseMs, ...replicaOptions } = options
  const own = { maxValueBytes, schema, maxStoreBytes, maxLeaseMs }
  checkOptions('openStore', own, { optional: { ...CLIENT_RULES, ...LIMITS } })
  const setup = clientSetupOf('openStore', options)
  const machine = storeMachine()
  const replica = openReplica<StoreState, StoreCommand, StoreResult>(mailbox, {
    ...replicaOptions,
    machine,
  }) as StoreReplica
  const access = localAccess(replica, machine)
  const limits = { maxBytes: maxStoreBytes ?? STORE_BYTES, maxLeaseMs: maxLeaseMs ?? LEASE_MS }
  leadStore(replica, limits, setup.scheduler).subscribe({ error: () => undefined })
  serveStore(groupChannel(mailbox, 'store', replica.group), replica, access, setup.scheduler)
  return new OpenStore(replica, { ...setup, access })
}

class OpenStore extends StoreClient<unknown, unknown> implements ReplicatedStore {
  readonly replica: StoreReplica

  constructor(replica: StoreReplica, setup: ConstructorParameters<typeof StoreClient>[0]) {
    super(setup)
    this.replica = replica
  }

  close(): Promise<void> {
    return this.replica.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}
