/** Compares actual values with expected marbles, for `toBe`. */
import { isDeepStrictEqual } from 'node:util'
import { isError, isPlainObject } from '../../../common/base/built-ins.ts'
import type { MarbleDrawing } from '../../marbles/drawing.ts'
import { type ActualMark, type Legend, renderDifference, valueOf } from './marble-difference.ts'

type Letter = { readonly letter: string }

/** Returns whether the actual events match the expected marbles exactly. */
export function isDrawn(
  { marks }: MarbleDrawing,
  actual: readonly ActualMark[],
  { values, error }: Legend,
): boolean {
  const isSame = (found: ActualMark, at: number): boolean => {
    const mark = marks[at]
    if (mark?.frame !== found.frame || mark.kind !== found.kind) return false
    if (found.kind === 'error') return error === undefined || isExpectedError(found.error, error)
    return found.kind !== 'next' || matches(found.value, valueOf((mark as Letter).letter, values))
  }
  return actual.length === marks.length && actual.every(isSame)
}

/**
 * Returns whether a mark is already missing, misplaced or extra, so that no event from `nowFrame`
 * on can make the marbles match.
 */
export function hasDiverged(
  { marks }: MarbleDrawing,
  actual: readonly Pick<ActualMark, 'frame' | 'kind'>[],
  nowFrame: number,
): boolean {
  if ((marks[actual.length]?.frame ?? Infinity) < nowFrame) return true
  return actual.some(({ frame, kind }, at) => marks[at]?.frame !== frame || marks[at].kind !== kind)
}

/**
 * Renders the expected and actual marbles if they can no longer match. Compares only the positions
 * and kinds of marks, because the test may still mutate its values.
 */
export function earlyDifferenceOf(
  drawing: MarbleDrawing,
  actual: readonly ActualMark[],
  legend: Legend,
  nowFrame: number,
): string | undefined {
  if (!hasDiverged(drawing, actual, nowFrame)) return undefined
  return differenceOf(drawing, actual, { ...legend, stoppedFrame: nowFrame })
}

/**
 * Renders the expected and actual marbles. An actual value that an asymmetric matcher accepts gets
 * that matcher's letter.
 */
export function differenceOf(
  drawing: MarbleDrawing,
  actual: readonly ActualMark[],
  legend: Legend,
): string {
  const shown = actual.map((found, at): ActualMark => {
    const mark = drawing.marks[at]
    if (found.kind !== 'next' || mark?.kind !== 'next') return found
    const value = valueOf(mark.letter, legend.values)
    return matches(found.value, value) ? { ...found, value } : found
  })
  return renderDifference(drawing, shown, legend)
}

/** Compares deeply, and applies the asymmetric matchers of Jest and Vitest. */
function matches(actual: unknown, expected: unknown): boolean {
  // Try this first, because the recursion below would never end on a cyclic value.
  if (isDeepStrictEqual(actual, expected)) return true
  const { asymmetricMatch } = Object(expected) as { readonly asymmetricMatch?: unknown }
  if (typeof asymmetricMatch === 'function') return asymmetricMatch.call(expected, actual) === true
  const areArrays = Array.isArray(actual) && Array.isArray(expected)
  if (!areArrays && !(isPlainObject(actual) && isPlainObject(expected))) return false
  const [found, wanted] = [actual, expected] as [Record<string, unknown>, Record<string, unknown>]
  const keys = Object.keys(wanted)
  if (keys.length !== Object.keys(found).length) return false
  return keys.every((key) => key in found && matches(found[key], wanted[key]))
}

/**
 * Compares an error with the expected one. Only the fields in `expected` must match, because errors
 * have more fields than a test wants to list.
 */
function isExpectedError(actual: unknown, expected: unknown): boolean {
  if (typeof actual !== 'object' || actual === null) return matches(actual, expected)
  const fields = isError(expected)
    ? { ...expected, name: expected.name, message: expected.message }
    : expected
  if (!isPlainObject(fields) || 'asymmetricMatch' in fields) return matches(actual, expected)
  return Object.entries(fields).every(([key, value]) =>
    isExpectedError((actual as Record<string, unknown>)[key], value),
  )
}
