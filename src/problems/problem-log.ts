/** Tracks problems over time: when each began, which are flapping, and which have ended. */
import { duration } from './format.ts'
import type { DatedProblem, Problem } from './problem.ts'

const PAST_MAX = 20
/** A problem that returns within this time counts as a recurrence. */
const RETURN_MS = 300_000
const FLAPPING_TIMES = 3

interface Known extends DatedProblem {
  readonly times: number
  /**
   * When the first and the latest occurrence were seen. `sinceMs` cannot replace these, because it
   * may be the same for all occurrences.
   */
  readonly firstMs: number
  readonly lastMs: number
}

/** The problems that one observer has seen. All times are on the observer's clock. */
export class ProblemLog {
  /** The current problems, most severe first. */
  present: readonly DatedProblem[] = []
  #present = new Map<string, Known>()
  /** The problems that have ended, oldest first. */
  readonly #past = new Map<string, Known>()

  /** The most recently ended problems, newest first. */
  get past(): readonly DatedProblem[] {
    return [...this.#past.values()].toReversed().map(shown)
  }

  update(problems: readonly Problem[], nowMs: number): void {
    const before = this.#present
    this.#present = new Map()
    for (const problem of problems) {
      let key = `${problem.type} ${problem.about ?? problem.pids}`
      while (this.#present.has(key)) key += '+'
      const [held, ended] = [before.get(key), this.#past.get(key)]
      const earlier = nowMs < (ended?.untilMs ?? -Infinity) + RETURN_MS ? ended : undefined
      const sinceMs = held?.sinceMs ?? nowMs - (problem.ageMs ?? 0)
      const times = held?.times ?? (earlier?.times ?? 0) + 1
      const firstMs = (held ?? earlier)?.firstMs ?? nowMs
      const lastMs = held?.lastMs ?? nowMs
      this.#present.set(key, { ...problem, sinceMs, times, firstMs, lastMs })
      before.delete(key)
      this.#past.delete(key)
    }
    for (const [key, ended] of before) this.#past.set(key, { ...ended, untilMs: nowMs })
    for (const key of [...this.#past.keys()].slice(0, -PAST_MAX)) this.#past.delete(key)
    this.present = [...this.#present.values()].map(shown)
  }
}

function shown({ times, firstMs, lastMs, ...problem }: Known): DatedProblem {
  if (times < FLAPPING_TIMES) return problem
  const span = duration(Math.max(1_000, lastMs - firstMs))
  return { ...problem, text: `${problem.text} This comes and goes: ${times} times in ${span}.` }
}
