/** Renders the difference between the expected marbles and the actual events. */
import { inspect } from 'node:util'
import { isError } from '../../../common/base/built-ins.ts'
import { AN_OBJECT, type Rule, anyOf } from '../../../common/model/check-arguments.ts'
import { type MarbleDrawing, type MarbleMark, renderDrawing } from '../../marbles/drawing.ts'
import { assignLabels } from '../../marbles/labels.ts'
import type { MarbleDefinition } from '../../marbles/marble-test.ts'
import { renderDefinition } from '../../marbles/render.ts'
import type { LaneMark } from '../../marbles/trace-lanes.ts'
import { notationOf } from '../../marbles/values.ts'
import { STOPPED } from './runaway.ts'

/** An actual value, completion or error, with its frame. */
export type ActualMark =
  LaneMark<unknown> | { readonly frame: number; readonly kind: 'error'; readonly error: unknown }

/** The context for comparing and rendering marbles, such as the values of their letters. */
export interface Legend {
  readonly values: object
  /** The expected error, if the test specifies one. */
  readonly error?: unknown
  readonly frameMs: number
  /** The advice to print if the source emitted more values than the report shows. */
  readonly endless?: string
  /** The frame at which the run was stopped early, if it was. */
  readonly stoppedFrame?: number
}

/** The validation rule for the `values` argument of marbles. */
export const SOME_VALUES: Rule = anyOf(AN_OBJECT, { expected: 'an array', accepts: Array.isArray })

/**
 * When a report cuts off a source that may be endless, it still shows this many marks beyond the
 * expected ones.
 */
export const EXTRA_MARKS_MAX = 5

/** Returns the value of a marble letter, or the letter itself if it has no value. */
export function valueOf(letter: string, values: object): unknown {
  return letter in values ? (values as Record<string, unknown>)[letter] : letter
}

/** Renders the expected marbles above the actual ones, followed by the values of their letters. */
export function renderDifference(
  drawing: MarbleDrawing,
  all: readonly ActualMark[],
  { values, error, frameMs, endless, stoppedFrame }: Legend,
): string {
  const later = all.filter(({ frame }) => frame >= drawing.frames).length
  const isStopped = stoppedFrame !== undefined
  const extra = isStopped ? all.length - drawing.marks.length : later
  const actual = all.slice(0, all.length - Math.max(0, extra - EXTRA_MARKS_MAX))
  const ownLetters = lettersOf(drawing.marks).map((one) => [one, one] as const)
  const labels = assignLabels(
    [...new Map<string, unknown>([...ownLetters, ...Object.entries(values)])],
    [],
  )
  const marks = actual.map((mark): MarbleMark => {
    if (mark.kind !== 'next') return { frame: mark.frame, kind: mark.kind }
    return { frame: mark.frame, kind: 'next', letter: labels.of(mark.value) }
  })
  const expected = renderDrawing(drawing, undefined, frameMs)
  const frames = Math.min(drawing.frames, stoppedFrame ?? Infinity)
  const received = renderOrList({ marks, frames }, frameMs)
  const errors = [
    ...(error === undefined ? [] : [`# = ${describeError(error)} (expected)`]),
    ...actual.flatMap((mark) =>
      mark.kind === 'error' ? `# = ${describeError(mark.error)} (actual)` : [],
    ),
  ]
  const lines = [
    `expected ${expected}`,
    `actual   ${received}${actual.length < all.length ? ` and ${all.length - actual.length} more` : ''}`,
    ...definitionLines(drawing.marks, marks, new Map(Object.entries(values)), labels.assigned),
    ...errors,
    ...(expected === received && errors.length === 0 ? [SAME_TEXT] : []),
    ...(actual.length < all.length && endless !== undefined ? [endless] : []),
    ...(drawing.marks.some(isEnd) && !all.some(isEnd) && later === 0 && !isStopped
      ? [UNFINISHED]
      : []),
    ...(isStopped ? [STOPPED] : []),
  ]
  return ['', ...lines.map((line) => `  ${line}`), ' '].join('\n')
}

function describeError(error: unknown): string {
  if (!isError(error)) return inspect(error, { breakLength: Infinity })
  const { code = error.name } = error as { readonly code?: unknown }
  return `${String(code)}: ${error.message}`
}

function isEnd({ kind }: { readonly kind: string }): boolean {
  return kind === 'complete' || kind === 'error'
}

const UNFINISHED =
  'the source was still open when the marbles ended, and later values are not shown: a message ' +
  'takes 1 ms, so try a larger frameMs'

const SAME_TEXT =
  'the values print the same, but their types differ, or only one has a key set to undefined'

/**
 * Returns the lines that define each letter's value. They flag letters that are only in the
 * expected or only in the actual marbles.
 */
function definitionLines(
  expected: readonly MarbleMark[],
  actual: readonly MarbleMark[],
  values: ReadonlyMap<string, unknown>,
  assigned: readonly MarbleDefinition[],
): readonly string[] {
  const actualLetters = new Set(lettersOf(actual))
  const expectedLines = [...new Set(lettersOf(expected))].flatMap((letter) => {
    const only = actualLetters.has(letter) ? '' : ' (expected only)'
    const value = notationOf(values.has(letter) ? values.get(letter) : letter)
    const definition = renderDefinition({ letter, value })
    if (values.has(letter)) return [`${definition}${only}`]
    if (only === '') return []
    return [
      `${definition}${only}; the letter is not defined in the values, so it stands for itself`,
    ]
  })
  const used = new Set(lettersOf(expected))
  const others = [...actualLetters].flatMap((letter) => {
    if (used.has(letter)) return []
    const found = assigned.find((definition) => definition.letter === letter)
    const definition = found ?? { letter, value: notationOf(values.get(letter)) }
    return [`${renderDefinition(definition)} (actual only)`]
  })
  return [...expectedLines, ...others]
}

/** Returns the letters of the `next` marks. */
export function lettersOf(marks: readonly MarbleMark[]): readonly string[] {
  return marks.flatMap((mark) => (mark.kind === 'next' ? [mark.letter] : []))
}

/** Renders marbles as a diagram, or as a list if they are too dense to draw. */
export function renderOrList(drawing: MarbleDrawing, frameMs: number): string {
  try {
    return renderDrawing(drawing, undefined, frameMs)
  } catch {
    const marks = drawing.marks.map((mark) => {
      const sign = mark.kind === 'next' ? mark.letter : mark.kind === 'error' ? '#' : '|'
      return `${sign} at ${mark.frame * frameMs} ms`
    })
    return marks.join(', ')
  }
}
