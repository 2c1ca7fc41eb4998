/** The creation function `connectStore`. */
import type { AnySchema, InputOf, OutputOf } from '../../ports/schema.ts'
import { CLIENT_RULES, clientSetupOf } from './client-options.ts'
import {
  A_FUNCTION,
  A_PID,
  A_SCHEDULER,
  A_STRING,
  checkArgument,
  checkOptions,
  countFrom,
} from '../../model/check-arguments.ts'
import { A_MAILBOX } from '../../messaging/mailbox-rules.ts'
import type { Mailbox } from '../../ports/mailbox.ts'
import type { Pid } from '../../model/pid.ts'
import type { Random } from '../../base/seeded-random.ts'
import { RemoteAccess } from './remote-access.ts'
import type { RequestMailbox } from '../../requests/request.ts'
import type { ClientOptions, Store } from './store.ts'
import { StoreClient } from './store-client.ts'
import { systemRandom } from '../../ports/system.ts'
import { groupChannel } from '../../ports/node-services.ts'

/** Configures a store without a replica. */
export interface ConnectOptions extends ClientOptions {
  /** The name of the group. */
  readonly group: string
  /** The pids of some or all replicas, which are peers of this node. It learns the others. */
  readonly members: readonly Pid[]
  /** Writes without a result; more are `OVERLOADED`. Default: 10,000. */
  readonly maxPending?: number | undefined
  /** Returns a number in [0, 1). Default: `Math.random`. */
  readonly random?: Random | undefined
}

const OPTIONS = {
  required: {
    group: A_STRING,
    members: {
      expected: 'an array of at least one pid',
      accepts: (value: unknown) =>
        Array.isArray(value) && value.length > 0 && [...value].every((pid) => A_PID.accepts(pid)),
    },
  },
  optional: {
    ...CLIENT_RULES,
    maxPending: countFrom({ min: 1 }),
    random: A_FUNCTION,
    scheduler: A_SCHEDULER,
  },
}

/** The part of a node that `connectStore` uses. */
export type StoreMailbox = RequestMailbox<never> & Pick<Mailbox, 'closed'>

/**
 * Connects to a store from a node that has no replica of it. It has the same calls as that of
 * `openStore`, with the same guarantees: another member answers where one is gone.
 *
 * ```ts usage
 * const store = connectStore(node, { group: 'orders', members: [1, 2, 3] })
 * store.get('orders/1').subscribe(console.log)
 * ```
 *
 * Writes and reads go to the leader, watches and `read: 'local'` to any member. Nothing is sent
 * before a subscription, and calls wait as long as no member answers, with a warning after 5 s.
 *
 * @param mailbox a node whose peers the members are; it stays open when the store closes
 * @throws ClusterError `INVALID_ARGUMENT` for an option that is not valid
 * @see {@link openStore} keeps a replica.
 */
export function connectStore<S extends AnySchema>(
  mailbox: StoreMailbox,
  options: ConnectOptions & { readonly schema: S },
): Store<OutputOf<S>, InputOf<S>>
/** Without a schema, any value may be in the store. */
export function connectStore(mailbox: StoreMailbox, options: ConnectOptions): Store
/** Connects to a store of either form. */
export function connectStore(mailbox: StoreMailbox, options: ConnectOptions): Store {
  checkArgument('connectStore', 'mailbox', mailbox, A_MAILBOX)
  checkOptions('connectStore', options, OPTIONS)
  const { random = systemRandom } = options
  const setup = clientSetupOf('connectStore', options)
  const channel = groupChannel(mailbox, 'store', options.group)
  const access = new RemoteAccess(channel, { ...options, ...setup, random })
  return new StoreClient(mailbox, access, setup)
}
