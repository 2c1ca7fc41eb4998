/** The warnings for dead letters that have no subscriber, or that no retry can fix. */
import {
  type DeadLetter,
  type DeadReason,
  MISTAKEN_REASONS,
} from '../../common/model/dead-letter.ts'
import type { Pid } from '../../common/model/pid.ts'
import { FLOW_CHANNEL } from '../../common/model/channel.ts'
import type { Environment } from '../../common/ports/environment.ts'

/** The shortest time between two warnings about dead letters with the same reason. */
const REPEAT_MS = 60_000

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

/** The dead letters with one reason since the last warning about them. */
interface Unwarned {
  count: number
  readonly dueMs: number
}

/** Warns at the first dead letter of each reason, and then at most once a minute, with their count. */
export class DeadLetterWarnings {
  readonly #environment: Environment
  readonly #pid: Pid
  readonly #channel: string | undefined
  readonly #unwarned = new Map<DeadReason, Unwarned>()

  constructor(environment: Environment, pid: Pid, channel: string | undefined) {
    this.#environment = environment
    this.#pid = pid
    this.#channel = channel
  }

  add({ reason, detail }: Pick<DeadLetter, 'reason' | 'detail'>, to?: Pid): void {
    const environment = this.#environment
    const unwarned = this.#unwarned.get(reason) ?? { count: 0, dueMs: -Infinity }
    if (environment.expectsDeadLetter?.(reason) === true || unwarned.dueMs === Infinity) return
    const warn = (): void => {
      const repeatMs = MISTAKEN_REASONS.has(reason) ? Infinity : REPEAT_MS
      this.#unwarned.set(reason, { count: 0, dueMs: environment.monotonicMs() + repeatMs })
      const subject = { pid: this.#pid, channel: this.#channel, count: unwarned.count }
      environment.warn?.(deadLetterWarning(subject, reason, detail, to))
    }
    unwarned.count++
    const waitMs = unwarned.dueMs - environment.monotonicMs()
    if (waitMs <= 0) warn()
    // Use a timer too, or the count of a single burst would never be shown.
    else if (unwarned.count === 1)
      environment.idleTimer?.(() => this.#unwarned.get(reason) === unwarned && warn(), waitMs)
  }

  /** Cancels the warnings that are not due yet, because the node has closed. */
  end(): void {
    this.#unwarned.clear()
  }
}

function deadLetterWarning(
  { pid, channel, count }: { pid: Pid; channel: string | undefined; count: number },
  reason: DeadReason,
  detail?: string,
  to?: Pid,
): string {
  if (MISTAKEN_REASONS.has(reason)) {
    const problem = `node ${pid} cannot send an envelope (${reason}${detail ? `: ${detail}` : ''})`
    return `${problem}. Sending it again will not help: change the envelope. Further ones are only dead letters`
  }
  const advice = 'subscribe to its deadLetters, or call logTo(node, console)'
  const what = count === 1 ? 'an unhandled dead letter' : `${count} more unhandled dead letters`
  const problem = `node ${pid} has ${what} (${reason})`
  const example = count === 1 ? problem : `${problem}, such as this one`
  if (reason === 'self')
    return `${problem}: to reach its own pid, send and receive through withSelf(node). To handle this node's losses, ${advice}`
  if (reason === 'queue-full' && detail !== undefined && channel === FLOW_CHANNEL) {
    // Suggest pacing only if the queue is limited by `bufBytes` or `topicBufBytes`. A topic with
    // `via: 'bus'` has no such setting, and its publisher cannot wait.
    const pacing = /bufBytes/i.test(detail)
      ? 'To pace a publisher, await whenPublished after each batch, or whenShared if the topic has retain. '
      : ''
    return `${example}: ${detail}. ${pacing}To handle this node's losses, ${advice}`
  }
  const isLate = reason === 'expired' || reason === 'peer-timeout'
  if (!isLate || to === undefined) return `${problem}: ${advice}`
  return `${example}: ${describeWait(reason, to, detail)}. To handle this node's losses, ${advice}`
}

function describeWait(reason: DeadReason, to: Pid, link?: string): string {
  const [, fix] = REFUSALS.find(([pattern]) => pattern.test(link ?? '')) ?? []
  if (fix !== undefined) return `an envelope waited in vain, because ${link}. ${fix}`
  const state = link === undefined ? '' : `, and ${link}`
  if (reason !== 'expired') return `an envelope waited too long for node ${to}${state}`
  const cause = `an envelope waited for node ${to} for longer than ttlMs${state}`
  return `${cause}. Check that node ${to} is up and has opened the envelope's channel, or raise ttlMs`
}
