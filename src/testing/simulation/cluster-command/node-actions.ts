/**
 * Parses an action in a marble test's `commandN` lane, such as `add 3` or `close`, into a call on
 * the node.
 */
import { marbleProblem } from '../../marbles/marble-test.ts'
import type { Unsubscribable } from 'rxjs'
import type { ClusterNode } from '../../../node/cluster-node.ts'

/** Calls a method of a node. */
export type NodeAction = (node: ClusterNode) => void

const FORMS = 'add 3, add 3 at tcp://node-4:7000, remove 3, pause inbox, resume inbox, or close'
/** The handle that resumes each paused inbox, keyed by mailbox. */
const pauses = new WeakMap<object, Unsubscribable>()

/**
 * Parses a node action.
 * @throws ClusterError `INVALID_ARGUMENT` that lists the valid actions
 */
export function parseNodeAction(text: string): NodeAction {
  const [, action, pid, endpoint] = /^(add|remove) (\d+)(?: at (\S+))?$/.exec(text) ?? []
  if (action === 'remove' && endpoint === undefined) return (node) => node.removePeer(Number(pid))
  if (action === 'add') {
    if (endpoint === undefined) return (node) => node.addPeer(Number(pid))
    return (node) => node.addPeer({ pid: Number(pid), endpoint })
  }
  if (text === 'close') return (node) => void node.close()
  const [, verb, channel] = /^(pause|resume) inbox(?:\.(\S+))?$/.exec(text) ?? []
  if (verb === undefined) {
    throw marbleProblem(`"${text}" is not a node action: write ${FORMS}, or JSON for the protocol`)
  }
  return (node) => {
    const mailbox = channel === undefined ? node : node.channel(channel)
    if (verb === 'pause') pauses.set(mailbox, mailbox.pause())
    else pauses.get(mailbox)?.unsubscribe()
  }
}
