/** Turns the messages of topics that are lost into dead letters, and warns of those that are refused. */
import { type DeadLetter, MISTAKEN_REASONS } from '../../../common/model/dead-letter.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { type Environment, runTask } from '../../../common/ports/environment.ts'
import { ErrorReports } from '../../../common/ports/error-reports.ts'
import type { FlowChannel } from '../../../common/ports/flow-port.ts'

/** The microtasks of one task that may report at once. */
const ROUNDS_MAX = 4
/** Further dead letters of such a task are only counted. */
const DEFERRED_MAX = 100_000

type Report = Parameters<FlowChannel['deadLetter']>

/**
 * An async subscriber that publishes each dead letter would loop in microtasks, while the full queue
 * waits for the event loop. So the later losses of a task are reported in the next one.
 */
export class TopicLosses {
  readonly #pid: Pid
  readonly #environment: Environment
  readonly #reports: ErrorReports
  readonly #channel: () => FlowChannel
  readonly #deferred: Report[] = []
  #rounds = 0
  #isInRound = false

  constructor(pid: Pid, environment: Environment, channel: () => FlowChannel) {
    this.#pid = pid
    this.#reports = new ErrorReports(environment)
    this.#environment = environment
    this.#channel = channel
  }

  report(fate: Omit<DeadLetter, 'envelope'>, envelope: Report[1], to?: Pid): void {
    if (!this.#isInRound) {
      this.#isInRound = true
      this.#environment.microtask(() => (this.#isInRound = false))
      if (this.#rounds++ === 0) runTask(this.#environment, () => this.flush())
    }
    if (this.#rounds <= ROUNDS_MAX) this.#channel().deadLetter(fate, envelope, to)
    else if (this.#deferred.length < DEFERRED_MAX) this.#deferred.push([fate, envelope, to])
    else this.#channel().deadLetter(fate, undefined, to)
  }

  /** Warns once per topic if the value or the size of a message is at fault, and not a full queue. */
  warnIfRefused(topic: string, { reason, detail }: Pick<DeadLetter, 'reason' | 'detail'>): void {
    if (!MISTAKEN_REASONS.has(reason)) return
    this.#reports.warnOnce(
      topic,
      `node ${this.#pid} cannot send a message of topic "${topic}" (${reason}: ${detail}). ` +
        'Sending it again will not help: change the value. Further ones are only dead letters',
    )
  }

  /** Reports what has been deferred. */
  flush(): void {
    this.#rounds = 0
    for (const report of this.#deferred.splice(0)) this.#channel().deadLetter(...report)
  }
}
