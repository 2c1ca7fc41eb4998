/** Builds the text of the warning for a dead letter. */
import { type DeadReason, MISTAKEN_REASONS } from '../../common/model/dead-letter.ts'
import type { Pid } from '../../common/model/pid.ts'
import { FLOW_CHANNEL } from '../../common/model/channel.ts'

/**
 * Patterns for link failures that will not resolve by themselves, each with advice on how to fix
 * it.
 */
const REFUSALS: readonly (readonly [reason: RegExp, fix: string])[] = [
  [
    /not-a-member:|among (its|the) peers/,
    "Add this node to the peer's config, or call addPeer there",
  ],
  [/wrong-cluster:/, "Correct the peer's address, or the cluster name of one node"],
  [/wrong-version:/, 'Upgrade the older node'],
  [/wrong-pid:/, "Correct the peer's address"],
  [/superseded:/, 'Stop one of the two processes with this pid'],
  [
    /not-proven:|key-required:|(public|different) key|(use|requires) keys|cluster secret|certificate |ended the handshake/,
    'Check that both nodes have the same cluster name, and matching keys, secrets or certificates',
  ],
]

/** Returns the warning for a dead letter that has no subscriber, or that no retry can fix. */
export function deadLetterWarning(
  pid: Pid,
  reason: DeadReason,
  detail?: string,
  to?: Pid,
  channel?: string,
): string {
  if (MISTAKEN_REASONS.has(reason)) {
    const problem = `node ${pid} cannot send an envelope (${reason}${detail ? `: ${detail}` : ''})`
    return `${problem}. Sending it again will not help: change the envelope. Further ones are only dead letters`
  }
  const advice = 'subscribe to its deadLetters, or call logTo(node, console)'
  const problem = `node ${pid} has an unhandled dead letter (${reason})`
  if (reason === 'self')
    return `${problem}: to reach its own pid, send and receive through withSelf(node). To handle this node's losses, ${advice}`
  if (reason === 'queue-full' && detail !== undefined && channel === FLOW_CHANNEL) {
    // Suggest pacing only if the queue is limited by `bufBytes` or `topicBufBytes`. A topic with
    // `via: 'bus'` has no such setting, and its publisher cannot wait.
    const pacing = /bufBytes/i.test(detail)
      ? 'To pace a publisher, await whenPublished after each batch, or whenShared if the topic has retain. '
      : ''
    return `${problem}: ${detail}. ${pacing}To handle this node's losses, ${advice}`
  }
  const isLate = reason === 'expired' || reason === 'peer-timeout'
  if (!isLate || to === undefined) return `${problem}: ${advice}`
  return `${problem}: ${describeWait(reason, to, detail)}. To handle this node's losses, ${advice}`
}

function describeWait(reason: DeadReason, to: Pid, link?: string): string {
  const [, fix] = REFUSALS.find(([pattern]) => pattern.test(link ?? '')) ?? []
  if (fix !== undefined) return `an envelope waited in vain, because ${link}. ${fix}`
  const state = link === undefined ? '' : `, and ${link}`
  if (reason !== 'expired') return `an envelope waited too long for node ${to}${state}`
  const cause = `an envelope waited for node ${to} for longer than ttlMs${state}`
  return `${cause}. Check that node ${to} is up and has opened the envelope's channel, or raise ttlMs`
}
