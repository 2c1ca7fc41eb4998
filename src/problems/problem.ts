/** A problem as data, which a rule finds, and as text, which is written last. */
import type { Pid } from '../common/model/pid.ts'

/** The verdict of a rule. `detail` has the facts that its sentence needs. */
export interface Diagnosis<Detail> {
  /** With `subject`, or else with `pids`, the type identifies a problem for as long as it lasts. */
  readonly type: string
  readonly subject?: string | undefined
  /** The subject as `health` gives it, if `subject` has more parts than one name. */
  readonly name?: string | undefined
  /** Tells the cases of one type apart. `health` gives it to programs, so a released one stays. */
  readonly cause?: string | undefined
  readonly tone: 'bad' | 'warn'
  /** The nodes that have the problem. */
  readonly pids: readonly Pid[]
  /** How long the problem has held, if that is known. */
  readonly ageMs?: number | undefined
  /** The key of the service that the problem concerns. */
  readonly service?: string
  readonly detail: Detail
}

/** The words for a diagnosis. No rule reads them. */
export interface Wording {
  readonly text: string
  readonly next?: string | undefined
  /** The badge in the rows of the affected nodes. */
  readonly mark?: string | undefined
}

/** A problem as it is shown. `about` is its subject. */
export interface Problem extends Omit<Diagnosis<never>, 'subject' | 'detail'>, Wording {
  readonly about?: string | undefined
}

/** A problem with its beginning, and its end once it is over. */
export interface DatedProblem extends Problem {
  readonly sinceMs: number
  readonly untilMs?: number
}
