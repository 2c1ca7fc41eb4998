/** Tracks problems over time: when each began, which are flapping, and which have ended. */
import { duration } from './format.ts'
import type { DatedProblem, Problem } from './problem.ts'

const PAST_MAX = 100
/** A problem that returns within this time counts as a recurrence. */
const RETURN_MS = 300_000
const FLAPPING_TIMES = 3
/** How a node's outage begins and ends, while some reports are older than others. */
const PHASES_OF_OUTAGE = new Set(['not-reporting', 'link-down'])

interface Known extends DatedProblem {
  readonly key: string
  /** The gravest form that this occurrence has had. */
  readonly worst: Problem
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
  /** Each occurrence that has ended, oldest first. */
  readonly #past: Known[] = []

  /** The most recently ended problems in their gravest form, newest first. */
  get past(): readonly DatedProblem[] {
    return this.#past.toReversed().map((one) => shown({ ...one, ...one.worst }))
  }

  update(problems: readonly Problem[], nowMs: number): void {
    const before = this.#present
    this.#present = new Map()
    for (const problem of problems) {
      const type = PHASES_OF_OUTAGE.has(problem.type) ? 'node-down' : problem.type
      let key = `${type} ${problem.about ?? problem.pids}`
      while (this.#present.has(key)) key += '+'
      const held = before.get(key)
      const ended = held ? undefined : this.#past.findLast((one) => one.key === key)
      const earlier = nowMs < (ended?.untilMs ?? -Infinity) + RETURN_MS ? ended : undefined
      const sinceMs = held?.sinceMs ?? nowMs - (problem.ageMs ?? 0)
      const times = held?.times ?? (earlier?.times ?? 0) + 1
      const firstMs = (held ?? earlier)?.firstMs ?? nowMs
      const lastMs = held?.lastMs ?? nowMs
      const worst = held !== undefined && isGraver(held.worst, problem) ? held.worst : problem
      this.#present.set(key, { ...problem, key, worst, sinceMs, times, firstMs, lastMs })
      before.delete(key)
    }
    for (const ended of before.values()) this.#past.push({ ...ended, untilMs: nowMs })
    while (this.#past.length > PAST_MAX) {
      // Drop warnings first, so that one which comes and goes pushes no outage out.
      const warning = this.#past.findIndex(({ worst }) => worst.tone === 'warn')
      this.#past.splice(Math.max(0, warning), 1)
    }
    this.present = [...this.#present.values()].map(shown)
  }
}

/** Returns whether the earlier form of a problem is at least as grave as the later. */
function isGraver(earlier: Problem, later: Problem): boolean {
  if (earlier.tone !== later.tone) return earlier.tone === 'bad'
  return earlier.gravity !== undefined && earlier.gravity >= (later.gravity ?? 0)
}

function shown({
  key: _key,
  worst: _worst,
  times,
  firstMs,
  lastMs,
  ...problem
}: Known): DatedProblem {
  if (times < FLAPPING_TIMES) return problem
  const span = duration(Math.max(1_000, lastMs - firstMs))
  return { ...problem, text: `${problem.text} This comes and goes: ${times} times in ${span}.` }
}
