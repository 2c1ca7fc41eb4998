/** The creation function `openReplica`. */
import type { GroupMailbox, Replica, ReplicaOptions } from './replica.ts'
import { checkArgument, invalidArgument } from '../model/check-arguments.ts'
import { A_MAILBOX } from '../messaging/mailbox-rules.ts'
import { OpenReplica } from './live-replica.ts'
import { checkReplicaOptions } from './replica-options.ts'
import { servicesOf } from '../ports/node-services.ts'

/** The groups that have a live replica, by node. Two would answer as one member. */
const LIVE_GROUPS = new WeakMap<object, Set<string>>()

/**
 * Opens this node's replica of a state machine. All replicas apply the same commands in the same
 * order, and a command that has a result survives the crash of any minority, and a power failure of
 * all.
 *
 * ```ts usage
 * const counter = openReplica(node, {
 *   group: 'counter',
 *   members: [1, 2, 3],
 *   storage: fileStorage('data/1'),
 *   machine: { initial: () => ({ value: 0 }), apply: (state, by: number) => (state.value += by) },
 * })
 * counter.propose(5).subscribe(({ result }) => console.log(result))
 * counter.read(({ value }) => value).subscribe(console.log)
 * ```
 *
 * The group is founded once, when all `members` run for the first time: `status` names those that
 * it awaits. After that a majority of them is enough. A replica that has waited for 5 s warns
 * with the reason.
 *
 * Source: Ongaro, "Consensus: Bridging Theory and Practice", Stanford 2014.
 *
 * @param mailbox a node; it stays open when the replica closes
 * @returns a replica that opens its storage. Its `status` errors with a `ClusterError` if that
 *   fails: `STORAGE_LOCKED`, `STORAGE_FOREIGN` and others
 * @throws ClusterError `INVALID_ARGUMENT` for an option that is not valid, and for `members` that
 *   are empty, name one twice, or lack this node, and if the node has a live replica of the group.
 *   Nothing is written then
 */
export function openReplica<State, Command = unknown, Result = unknown>(
  mailbox: GroupMailbox,
  options: ReplicaOptions<State, Command, Result>,
): Replica<State, Command, Result> {
  checkArgument('openReplica', 'mailbox', mailbox, A_MAILBOX)
  if (servicesOf(mailbox)?.hasChosenPid) {
    const problem = `joinCluster has chosen pid ${mailbox.pid}, which a later process may get too`
    const advice = 'pass pid to make the node a permanent member, or use connectStore'
    throw invalidArgument('openReplica', [`mailbox: ${problem}: ${advice}`])
  }
  checkReplicaOptions(options, mailbox.pid)
  const { group } = options
  const node = servicesOf(mailbox) ?? mailbox
  const live = LIVE_GROUPS.get(node) ?? new Set()
  if (live.has(group)) {
    const issue = `group: this node has a replica of ${group} already: use it, or close it first`
    throw invalidArgument('openReplica', [issue])
  }
  const replica = new OpenReplica(mailbox, options, () => live.delete(group))
  LIVE_GROUPS.set(node, live.add(group))
  return replica
}
