/**
 * Turns the messages of topics that are lost into dead letters, and warns of those that are
 * refused.
 */
import { type DeadLetter, MISTAKEN_REASONS } from '../../../common/model/dead-letter.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { type Environment, runTask } from '../../../common/ports/environment.ts'
import { ErrorReports } from '../../../common/ports/facilities/error-reports.ts'
import type { FlowChannel } from '../../../common/ports/flow-port.ts'

/**
 * How many microtasks of one task may report dead letters at once. Further dead letters wait for
 * the next task.
 */
const MICROTASKS_MAX = 4
/** The most dead letters that wait for the next task. Further ones are only counted. */
const DEFERRED_MAX = 100_000
/**
 * The most topics that a warning names. Names may be made from data, and must not fill a terminal.
 */
const NAMES_MAX = 20

type Report = Parameters<FlowChannel['deadLetter']>

/**
 * Reports the dead letters of topics. An async subscriber that publishes each of them again would
 * loop in microtasks for ever, since the full queue needs the event loop. So the later ones of a
 * task wait for the next.
 */
export class TopicLosses {
  readonly #pid: Pid
  readonly #environment: Environment
  readonly #reports: ErrorReports
  readonly #channel: () => FlowChannel
  readonly #deferred: Report[] = []
  #microtasks = 0
  #isCounted = false

  constructor(pid: Pid, environment: Environment, channel: () => FlowChannel) {
    this.#pid = pid
    this.#reports = new ErrorReports(environment)
    this.#environment = environment
    this.#channel = channel
  }

  report(
    fate: Omit<DeadLetter, 'envelope'>,
    envelope: Report[1],
    to?: Pid,
    isKept?: boolean,
  ): void {
    if (!this.#isCounted) {
      this.#isCounted = true
      this.#environment.microtask(() => (this.#isCounted = false))
      if (this.#microtasks++ === 0) runTask(this.#environment, () => this.flush())
    }
    if (this.#microtasks <= MICROTASKS_MAX) this.#channel().deadLetter(fate, envelope, to, isKept)
    else if (this.#deferred.length < DEFERRED_MAX) this.#deferred.push([fate, envelope, to, isKept])
    else this.#channel().deadLetter(fate, undefined, to, isKept)
  }

  /**
   * Warns once per topic if the value or the size of a message is at fault, and not a full queue.
   */
  warnIfRefused(topic: string, { reason, detail }: Pick<DeadLetter, 'reason' | 'detail'>): void {
    if (!MISTAKEN_REASONS.has(reason)) return
    this.#reports.warnOnce(
      topic,
      `node ${this.#pid} cannot send a message of topic "${topic}" (${reason}: ${detail}). ` +
        'Sending it again will not help: change the value. Further ones are only dead letters',
    )
  }

  /** Warns once that a stall has caused a gap, for topics whose listeners have no `missed` sink. */
  warnOfStall(topics: readonly string[], lacksMaxStallMs: boolean): void {
    if (topics.length === 0) return
    const advice = lacksMaxStallMs ? 'set maxStallMs above the longest stall on all nodes, or ' : ''
    const warning =
      `node ${this.#pid} stalled for so long that its peers gave it up, and may have missed messages ` +
      `of ${quoteTopics(topics)}: ${advice}pass a \`missed\` sink to listen`
    this.#reports.warnOnce(' stall', warning)
  }

  /**
   * Warns that an offline queue was discarded. Its messages caused no warning while they were kept,
   * so this is the only one.
   */
  warnOfDiscarded(to: Pid, topics: readonly string[], reason: string): void {
    if (topics.length === 0) return
    const problem = `node ${this.#pid} has discarded the messages of ${quoteTopics(topics)}`
    this.#environment.warn?.(`${problem} that it kept for node ${to}: ${reason}`)
  }

  /**
   * Warns that a close has discarded messages for running listeners. Other dead letters of a close
   * cause no warning.
   */
  warnOfUnsent(parts: readonly string[], cause: 'timeout' | 'silence'): void {
    if (parts.length === 0) return
    const [problem, advice] =
      cause === 'timeout'
        ? ['has run out of time to close', 'raise closeTimeoutMs']
        : [
            'is closing while a listener has fallen silent',
            'check that node, and publish them again',
          ]
    const more = parts.length > NAMES_MAX ? ', and more' : ''
    this.#environment.warn?.(
      `node ${this.#pid} ${problem}, and may lose messages ` +
        `(up to ${parts.slice(0, NAMES_MAX).join(', ')}${more}): ${advice}`,
    )
  }

  /** Reports the dead letters that have waited for the next task. */
  flush(): void {
    this.#microtasks = 0
    for (const report of this.#deferred.splice(0)) this.#channel().deadLetter(...report)
  }
}

function quoteTopics(topics: readonly string[]): string {
  const more = topics.length > NAMES_MAX ? ` and ${topics.length - NAMES_MAX} more` : ''
  const names = topics.slice(0, NAMES_MAX).join('", "')
  return `${topics.length === 1 ? 'topic' : 'topics'} "${names}"${more}`
}
