/** Runs files of marble tests: compares expected with actual output, or rewrites the file. */
import { isDeepStrictEqual } from 'node:util'
import { isError } from '../../common/base/built-ins.ts'
import { LONG_IDLE_FRAMES, shortestTime } from './drawing.ts'
import { parseMarbleTests } from './parse.ts'
import { columnFor, renderLane, renderPart } from './render.ts'
import { runMarbleTest } from './run.ts'
import {
  A_MARBLE_TEST,
  type LocatedMarbleTest,
  MarbleTestError,
  REWRITTEN,
  tickMsOf,
} from './marble-test.ts'
import {
  A_BOOLEAN,
  A_STRING,
  type Rule,
  checkArgument,
  checkOptions,
} from '../../common/model/check-arguments.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { isRecord } from '../../node/config/strict-object.ts'
import type { MarbleRunner, MarbleCommand } from './command.ts'
import { LINE_END } from '../../common/base/line-end.ts'
import { escapeText } from '../../common/base/escape-text.ts'
import { marbleLines, normalizedLine } from './lines.ts'

const COMMANDS: Rule = {
  expected: 'an array of marble commands',
  accepts: (value) => Array.isArray(value) && value.every(isRecord),
}
const A_LOCATED_TEST: Rule = {
  expected: 'an element of the array returned by parseMarbleTests',
  accepts: (value) => {
    if (!isRecord(value)) return false
    const { test, range } = value
    return A_MARBLE_TEST.accepts(test) && isRecord(range)
  },
}

/** The expected and the actual output of a marble test. */
export interface MarbleComparison {
  readonly located: LocatedMarbleTest
  readonly expected: readonly string[]
  readonly actual: readonly string[]
  /**
   * The expected and actual output side by side. Undefined if they are equal, ignoring lane
   * alignment and the spelling of times.
   */
  readonly difference?: string | undefined
  /** The lines between the command and `----`, aligned with the lanes below. */
  readonly aligned: readonly string[]
}

/**
 * Runs one marble test, and compares the output with the expected output in its file.
 *
 * @param text the contents of the file
 * @param located the marble test and its position
 * @param commands the known commands
 * @throws MarbleTestError if the test cannot be run or drawn
 */
export function compareMarbleTest(
  text: string,
  located: LocatedMarbleTest,
  commands: readonly (MarbleCommand | MarbleRunner)[],
): MarbleComparison {
  checkArgument('compareMarbleTest', 'text', text, A_STRING)
  checkArgument('compareMarbleTest', 'located', located, A_LOCATED_TEST)
  checkArgument('compareMarbleTest', 'commands', commands, COMMANDS)
  const lines = marbleLines(text)
  const { firstLine, callLine, separatorLine, lastLine, path } = located.range
  const output = runMarbleTest(located, commands)
  const lanes = located.test.given.lanes.map((lane) => lane.name)
  const above = lines
    .slice(callLine, separatorLine - 1)
    .map((line) => ({ line, lane: lanes.find((name) => isLane(line, name)) }))
  const drawings = above.flatMap(({ line, lane }) =>
    lane === undefined ? [] : [withoutFirstWord(line)],
  )
  const tickMs = tickMsOf(located.test.call)
  const layout = {
    column: columnFor([...lanes, ...output.lanes.map((lane) => lane.name)]),
    longIdleFrames: Math.min(
      LONG_IDLE_FRAMES,
      ...drawings.map((drawing) => shortestTime(drawing) / tickMs),
    ),
    tickMs,
  }
  const align = (line: string, lane: string | undefined): string =>
    lane === undefined ? line : `${lane.padEnd(layout.column)}${withoutFirstWord(line)}`.trimEnd()
  const aligned = above.map(({ line, lane }) => align(line, lane))
  try {
    const actual = renderPart(output, layout)
    const expected = lines.slice(separatorLine, lastLine)
    // Normalize the expected lanes, so that alignment and the spelling of times are ignored.
    const comparable = expected.map((line, at) => {
      const lane = located.test.expected.lanes.find(({ name }) => isLane(line, name))
      if (
        lane === undefined ||
        !isDeepStrictEqual(lane.drawing.marks, output.lanes[at]?.drawing.marks)
      )
        return align(line, lane?.name)
      return renderLane(lane, layout)
    })
    // Join with a literal `\n`, so that a line break in an error matches whether it is escaped or
    // not.
    const same = comparable.join('\\n') === actual.map(normalizedLine).join('\\n')
    const difference = same
      ? {}
      : { difference: sideBySide(comparable.map(escapeText), actual.map(escapeText)) }
    return { located, expected, actual, aligned, ...difference }
  } catch (error) {
    const problem = isError(error) ? error.message : String(error)
    throw new MarbleTestError(path, firstLine, problem)
  }
}

/**
 * Runs every marble test in a file.
 *
 * @param text the contents of the file
 * @param path the file name to use in error messages
 * @param commands the known commands
 * @param options `throwOnFailure: false` returns the differences instead of throwing them
 * @returns a comparison for each test; a passing one has no `difference`
 * @throws MarbleTestError if a test cannot be parsed or run; ClusterError `CHECK_FAILED` if any
 *   differs, or the file has none
 */
export function runMarbleTests(
  text: string,
  path: string,
  commands: readonly (MarbleCommand | MarbleRunner)[],
  options: { readonly throwOnFailure?: boolean | undefined } = {},
): readonly MarbleComparison[] {
  checkFile('runMarbleTests', text, path, commands)
  checkOptions('runMarbleTests', options, { optional: { throwOnFailure: A_BOOLEAN } })
  const results = parseMarbleTests(text, path).map((one) => compareMarbleTest(text, one, commands))
  const failures = results.flatMap(({ located: { test, range }, difference }) =>
    difference ? `${path}:${range.firstLine}: ${escapeText(test.title)}\n${difference}` : [],
  )
  if (results.length === 0) failures.push(`${path} has no marble tests`)
  if (options.throwOnFailure === false || failures.length === 0) return results
  const wayOut = 'To get the differences as a result, pass { throwOnFailure: false }.'
  throw new ClusterError('CHECK_FAILED', [...failures, wayOut].join('\n\n'))
}

/**
 * Replaces the output below each `----` with the actual output, and aligns the lanes above. All
 * other text is kept.
 *
 * @param text the contents of the file
 * @param path the file name to use in error messages
 * @param commands the known commands
 * @returns the new contents of the file
 * @throws MarbleTestError if a test cannot be parsed or run
 */
export function rewriteMarbleTests(
  text: string,
  path: string,
  commands: readonly (MarbleCommand | MarbleRunner)[],
): string {
  checkFile('rewriteMarbleTests', text, path, commands)
  const lines = text.split(LINE_END)
  /** The rewritten parts of the file, in reverse order. */
  const parts: string[][] = []
  for (const located of parseMarbleTests(text, path).toReversed()) {
    REWRITTEN.add(located.test)
    const { actual, aligned } = compareMarbleTest(text, located, commands)
    const { callLine, separatorLine, lastLine } = located.range
    const indent = /^\s*/.exec(lines[callLine - 1] as string)?.[0]
    const indented = (line: string): string => `${indent}${line}`
    lines.splice(separatorLine, lastLine - separatorLine, ...actual.map(indented))
    lines.splice(callLine, separatorLine - 1 - callLine, ...aligned.map(indented))
    parts.push(lines.splice(callLine))
  }
  return [lines, ...parts.toReversed()].flat().join(LINE_END.exec(text)?.[0] ?? '\n')
}

function checkFile(call: string, text: string, path: string, commands: readonly unknown[]): void {
  checkArgument(call, 'text', text, A_STRING)
  checkArgument(call, 'path', path, A_STRING)
  checkArgument(call, 'commands', commands, COMMANDS)
}

function isLane(line: string, name: string): boolean {
  return line === name || (line.startsWith(`${name} `) && !withoutFirstWord(line).startsWith('= '))
}

function withoutFirstWord(line: string): string {
  return line.replace(/^\S+\s*/, '')
}

/**
 * Formats the expected and actual lines in two columns, and marks each row that differs.
 *
 * @param expected the lines of the file
 * @param actual the lines of the run
 */
export function sideBySide(expected: readonly string[], actual: readonly string[]): string {
  const width = Math.max(...expected.map((line) => line.length), 'expected'.length)
  const rows = Array.from({ length: Math.max(expected.length, actual.length) }, (_row, index) => {
    const [left = '', right = ''] = [expected[index], actual[index]]
    return `  ${left.padEnd(width)} | ${right}${left === right ? '' : '   <<<'}`.trimEnd()
  })
  return [`  ${'expected'.padEnd(width)} | actual`, ...rows].join('\n')
}
