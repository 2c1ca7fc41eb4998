/** The types of a problem: the data that a rule finds, and the text that is added later. */
import type { Pid } from '../common/model/pid.ts'

/** A problem that a rule has found. `detail` has the facts needed for its text. */
export interface Diagnosis<Detail> {
  /** The kind of problem. With `subject` (or else `pids`), it identifies a problem over time. */
  readonly type: string
  readonly subject?: string | undefined
  /** The subject that `health` reports in place of `subject`, which may be a compound key. */
  readonly name?: string | undefined
  /**
   * Distinguishes the cases of one type. `health` exposes it, so released values must not change.
   */
  readonly cause?: string | undefined
  readonly tone: 'bad' | 'warn'
  /** The nodes that have the problem. */
  readonly pids: readonly Pid[]
  /** How long the problem has lasted, if known. */
  readonly ageMs?: number | undefined
  /** Grows with the problem, if that can also shrink, so that its history keeps the worst text. */
  readonly gravity?: number | undefined
  /** The key of the service that the problem concerns. */
  readonly service?: string
  readonly detail: Detail
}

/** The display text for a diagnosis. Rules never depend on it. */
export interface Wording {
  readonly text: string
  readonly next?: string | undefined
  /** The dashboard badge for the affected nodes. */
  readonly mark?: string | undefined
}

/** A problem ready for display. `about` is its subject. */
export interface Problem extends Omit<Diagnosis<never>, 'subject' | 'detail'>, Wording {
  readonly about?: string | undefined
}

/** A problem with its start time, and its end time once it is over. */
export interface DatedProblem extends Problem {
  readonly sinceMs: number
  readonly untilMs?: number
}
