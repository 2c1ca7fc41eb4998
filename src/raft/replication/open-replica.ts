/** The creation function `openReplica`. */
import type { GroupMailbox, Replica, ReplicaOptions } from './replica.ts'
import { checkArgument, invalidArgument } from '../../common/model/check-arguments.ts'
import { A_MAILBOX } from '../../common/handlers/mailbox-rules.ts'
import { OpenReplica } from './live-replica.ts'
import { checkReplicaOptions } from './replica-options.ts'
import { replicasOfNode } from './admin/node-replicas.ts'
import { mailboxOfGroup, servicesOf } from '../../common/ports/node-services.ts'

/**
 * Opens this node's replica of a state machine. All replicas apply the same commands in the same
 * order. Once a command has a result, it survives a crash of any minority of the replicas, and even
 * a power failure on all of them.
 *
 * ```ts usage
 * const counter = openReplica(node, {
 *   group: 'counter',
 *   members: [1, 2, 3],
 *   storage: fileStorage('data/1'),
 *   machine: { initial: () => ({ value: 0 }), apply: (state, by: number) => (state.value += by) },
 * })
 * counter.propose(5).subscribe({ next: ({ result }) => console.log(result), error: console.error })
 * counter.read(({ value }) => value).subscribe({ next: console.log, error: console.error })
 * ```
 *
 * The group is founded once, when all `members` are running for the first time. Until then,
 * `status` lists the members that are missing. After that, a majority is enough. If a replica has
 * been waiting for 5 s, it emits a warning with the reason.
 *
 * Source: Ongaro, "Consensus: Bridging Theory and Practice", Stanford 2014.
 *
 * @param mailbox a node; it stays open when the replica closes
 * @returns a replica, which opens its storage in the background. If that fails, its `status` errors
 *   with a `ClusterError` such as `STORAGE_LOCKED` or `STORAGE_FOREIGN`
 * @throws ClusterError `INVALID_ARGUMENT` if an option is invalid, if `members` is empty, has
 *   duplicates or omits this node, if the machine has an `async` function, an invalid `version` or
 *   a state such as a number, or if the node already has an open replica of the group. In these
 *   cases nothing is written
 */
export function openReplica<State, Command = unknown, Result = unknown>(
  mailbox: GroupMailbox,
  options: ReplicaOptions<State, Command, Result>,
): Replica<State, Command, Result> {
  checkArgument('openReplica', 'mailbox', mailbox, A_MAILBOX)
  return openReplicaFor('openReplica', mailboxOfGroup(mailbox), options)
}

/**
 * Checks the options, and opens the replica.
 *
 * @param call the function that the application has called, for error messages
 * @internal
 */
export function openReplicaFor<State, Command, Result>(
  call: string,
  mailbox: GroupMailbox,
  options: ReplicaOptions<State, Command, Result>,
): Replica<State, Command, Result> {
  if (servicesOf(mailbox)?.hasChosenPid) {
    const problem =
      `joinCluster chose pid ${mailbox.pid} automatically, so a later process may get the ` +
      'same pid'
    const advice =
      'pass a pid to joinCluster to make the node a permanent member, or use connectStore'
    throw invalidArgument(call, [`mailbox: ${problem}: ${advice}`])
  }
  checkReplicaOptions(call, options, mailbox.pid)
  const { group } = options
  // Refuse a second replica of the group, because both would answer as the same member.
  if (replicasOfNode(mailbox).byGroup.get(group)?.isLive) {
    const advice = 'use that replica, or close it first'
    const issue = `group: this node already has a replica of "${group}": ${advice}`
    throw invalidArgument(call, [issue])
  }
  return new OpenReplica(mailbox, options)
}
