/** The counts of runs, as plain data that threads can exchange and add up. */
import { jsonLine } from '../../../common/base/escape-text.ts'

/** A warning about something in a test that looks wrong. */
export interface ExploreWarning {
  /** The name to list in `strict: { allow }` to accept this warning. */
  readonly name: string
  readonly problem: string
  readonly remedy: string
}

/** A warning, which fails a strict test, or a hint, which fails nothing. */
export interface Finding extends ExploreWarning {
  /** Whether a correct test can cause this finding too. */
  readonly isHint?: boolean
}

/**
 * The `sometimes` of `registerWorkload`. The test has not asked for it, so a search reports it as a
 * finding, which can be allowed.
 */
export const ANSWERED_IN_TIME = 'a call is answered before the faults end'

/** Returns how to accept a warning, as a sentence. */
export function wayOutOf({ name }: ExploreWarning): string {
  return `To accept it, set strict: { allow: [${jsonLine(name)}] }.`
}

/** The kinds of things that are counted. The subject `run` has figures of a whole run. */
export type Subject =
  | 'command'
  | 'output'
  | 'handler'
  | 'caller'
  | 'fake'
  | 'method'
  | 'topic'
  | 'check'
  | 'fault'
  | 'run'

/** Counters keyed by subject, name and outcome, such as `handler`, `pay` and `ok`. */
export type Counts = Map<Subject, Map<string, Map<string, number>>>

/**
 * Maximum number of names per subject. The limit is needed because names may be generated from
 * data.
 */
const NAMES_MAX = 200

/** Adds `by` to one counter. Adding 0 registers the name without counting anything. */
export function count(
  counts: Counts,
  subject: Subject,
  name: string,
  outcome: string,
  by = 1,
): void {
  let names = counts.get(subject)
  if (names === undefined) counts.set(subject, (names = new Map()))
  let outcomes = names.get(name)
  if (outcomes === undefined && names.size < NAMES_MAX) names.set(name, (outcomes = new Map()))
  outcomes?.set(outcome, (outcomes.get(outcome) ?? 0) + by)
}

/** Adds the counts of several runs. */
export function sumOf(...parts: readonly Counts[]): Counts {
  const sum: Counts = new Map()
  for (const [subject, names] of parts.flatMap((part) => [...part]))
    for (const [name, outcomes] of names)
      for (const [outcome, by] of outcomes) count(sum, subject, name, outcome, by)
  return sum
}
