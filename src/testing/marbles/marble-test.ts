/** The data model of marble tests, which are parsed, run, and drawn as text or as pictures. */
import type { Rule } from '../../common/model/check-arguments.ts'
import { isRecord } from '../../node/config/strict-object.ts'
import { ClusterError, nameErrors } from '../../common/model/cluster-error.ts'
import type { MarbleDrawing } from './drawing.ts'
import type { MarbleNotation } from './notation.ts'

/** A named lane with its drawing. */
export interface MarbleLane {
  readonly name: string
  readonly drawing: MarbleDrawing
}

/** The value of a letter: `a = {"term":1}`. */
export interface MarbleDefinition {
  readonly letter: string
  readonly value: MarbleNotation
}

/** Defines the error of `#`, for one lane (`# in source = CODE`) or as the default (`# = CODE`). */
export interface MarbleFailure {
  readonly lane?: string | undefined
  readonly error: string
}

/** A command line: `boundedMergeMap bufSize=2 concurrency=1`. */
export interface MarbleCall {
  readonly name: string
  /** The words without `=`, in order. */
  readonly args: readonly string[]
  /** The words of the form `key=value`. */
  readonly options: Readonly<Record<string, string>>
}

/**
 * The part of a test above or below the `----` line: its lanes, and the meanings of their marks.
 */
export interface MarblePart {
  readonly lanes: readonly MarbleLane[]
  readonly definitions: readonly MarbleDefinition[]
  readonly failures: readonly MarbleFailure[]
}

/** A marble test: a title, a command, its input and its expected output. */
export interface MarbleTest {
  readonly title: string
  /** The comment lines, without their leading `//`. */
  readonly comments: readonly string[]
  readonly call: MarbleCall
  readonly given: MarblePart
  readonly expected: MarblePart
}

/** The lines of a marble test in its file, counted from 1. */
export interface SourceRange {
  readonly path: string
  readonly firstLine: number
  readonly callLine: number
  /** The number of the `----` line. */
  readonly separatorLine: number
  readonly lastLine: number
}

/** A marble test and its position. */
export interface LocatedMarbleTest {
  readonly test: MarbleTest
  readonly range: SourceRange
}

/** The validation rule for a marble test, as returned by `parseMarbleTests`. */
export const A_MARBLE_TEST: Rule = {
  expected: 'a marble test',
  accepts: (value) => {
    if (!isRecord(value)) return false
    const { call, given, expected } = value
    return isRecord(call) && isRecord(given) && isRecord(expected)
  },
}

/**
 * Returns the duration of one frame in milliseconds: the command's `tick=` option, or 1.
 *
 * @throws ClusterError `INVALID_ARGUMENT` if the option is not a positive duration
 */
export function tickMsOf({ options: { tick } }: MarbleCall): number {
  if (tick === undefined) return 1
  const [, amount, unit] = /^(\d+(?:\.\d+)?)(ms|s)$/.exec(tick) ?? []
  const tickMs = Number(amount) * (unit === 's' ? 1_000 : 1)
  if (tickMs > 0) return tickMs
  throw marbleProblem(`"tick=${tick}" is not a duration: write tick=10ms or tick=1s`)
}

/**
 * Creates the error for an invalid marble test. The code that parses or runs the test adds the file
 * and line.
 */
export function marbleProblem(problem: string): ClusterError {
  return new ClusterError('INVALID_ARGUMENT', problem)
}

/**
 * The error for an invalid marble test. Its code is `INVALID_ARGUMENT`, and its message has the
 * form `file:line: problem`.
 */
export class MarbleTestError extends ClusterError {
  constructor(path: string, line: number, problem: string, cause?: unknown) {
    super('INVALID_ARGUMENT', `${path}:${line}: ${problem}`, { cause })
  }
}

nameErrors(MarbleTestError, 'MarbleTestError')

/**
 * The tests whose expected output is being rewritten. A mismatch with that output must not stop
 * their run early.
 */
export const REWRITTEN: WeakSet<MarbleTest> = new WeakSet()
