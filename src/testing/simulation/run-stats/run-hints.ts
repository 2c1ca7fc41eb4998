/**
 * The hints of a single simulation: warnings from its nodes, and signs that the test has tested
 * nothing.
 */
import { type DeadReason, MISTAKEN_REASONS } from '../../../common/model/dead-letter.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Environment } from '../../../common/ports/environment.ts'
import type { RunStats } from './run-stats.ts'

/** Tracks what a test does and observes, to distinguish its mistakes from intended behaviour. */
export class RunHints {
  /** Whether the test has injected a fault so far. */
  hasFault = false
  /** Whether the test has called a fake, or taken a node to call it, as with `world.as`. */
  hasCalled = false
  /** Whether the test has a check that needs events, such as `always`. */
  hasCheck = false
  /** How many envelopes have been sent, and whether any has arrived or become a dead letter. */
  readonly envelopes = { sent: 0, isSettled: false }
  readonly #runStats: RunStats
  readonly #watchedDead = new Set<Pid>()
  /** Whether the test has ended. Warnings from the closing nodes are then ignored. */
  #isOver = false

  constructor(runStats: RunStats) {
    this.#runStats = runStats
  }

  /**
   * @internal Returns the environment overrides that turn a node's warnings into hints of the test.
   */
  warningsOf(pid: Pid): Pick<Environment, 'warn' | 'expectsDeadLetter'> {
    return {
      warn: (text) => {
        if (!this.#isOver) this.#runStats.hint(`a real node ${pid} would warn`, text, '', text)
      },
      expectsDeadLetter: (reason) => this.#expects(pid, reason),
    }
  }

  watchesDead(pid: Pid): void {
    this.#watchedDead.add(pid)
  }

  /** Records that the test expects outputs, but has no protocol to emit them. */
  lacksProtocol(): void {
    const remedy = 'Give the test a protocol, or watch the inbox instead'
    this.#runStats.untested(
      'no protocol',
      'the test watches outputs, but nothing can emit any',
      remedy,
    )
  }

  /** @param lastedMs the virtual time for which the test has run */
  end(lastedMs: number): void {
    this.#isOver = true
    const { sent, isSettled } = this.envelopes
    const remedy = 'Let the run last longer, with world.run or world.sleep'
    // A test may only call a node or a fake and assert on the result, for which no time must pass.
    const report = this.hasCalled && !this.hasCheck && sent === 0 ? 'hint' : 'untested'
    if (lastedMs === 0)
      this.#runStats[report]('no time passed', 'the test ended as it began', remedy)
    else if (sent > 0 && !isSettled && !this.hasFault)
      this.#runStats.hint('no envelope arrived', 'all were still under way at the end', remedy)
  }

  #expects(pid: Pid, reason: DeadReason): boolean {
    // Suppress the node's warning, because `RunStats` has its own for these reasons.
    if (MISTAKEN_REASONS.has(reason)) return true
    // Injected faults explain any dead letter except `self`: no fault makes a node send to itself.
    return this.#watchedDead.has(pid) || (this.hasFault && reason !== 'self')
  }
}
