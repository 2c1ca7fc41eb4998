/** Finds the line of user code that called a function of Node.js. */
import { CLOSE_PROMISE } from '../../../common/base/promise-of.ts'
import { LIBRARY_FOLDER } from '../../library-folder.ts'
import { describeValue } from '../../../common/base/describe-value.ts'
import { isError } from '../../../common/base/built-ins.ts'
import { fileURLToPath } from 'node:url'

const FRAMES_MAX = 40
/** Enough to tell apart the callers of a helper. */
const SITE_FRAMES = 2

/**
 * The folder of this library, whose own calls are allowed, as stacks show it. In a bundle, its
 * files are those of the user, and only the promise of `close()` needs to be recognised. On
 * Windows, Node.js shows a path with backslashes, and Vitest shows it with slashes.
 */
const OWN = [
  CLOSE_PROMISE,
  ...(LIBRARY_FOLDER === undefined ? [] : [LIBRARY_FOLDER, fileURLToPath(LIBRARY_FOLDER)]),
].map(withSlashes)

/** A function whose frame, and those that it called, are left out of a stack. */
export type Below = (...args: never[]) => unknown

/** Returns the lines of the current stack, innermost first, without the frames above `below`. */
export function stackLines(below: Below = stackLines, framesMax = FRAMES_MAX): readonly string[] {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = framesMax
  const captured = { stack: '' }
  Error.captureStackTrace(captured, below)
  const lines = captured.stack.split('\n').filter((line) => line.trimStart().startsWith('at '))
  Error.stackTraceLimit = stackTraceLimit
  return lines
}

/** Returns the lines of the stack that identify a call of a function. */
export function callSiteOf(called: Below): string {
  const [line, ...callers] = stackLines(called, SITE_FRAMES)
  return [line, ...callers.filter((one) => !isOwn(one) && userLine([one]))].join('\n')
}

/** Returns the innermost line outside Node.js, its builtins and RxJS; undefined without one. */
export function userLine(lines: readonly string[]): string | undefined {
  return lines.find((line) => !isNode(line) && !withSlashes(line).includes('/rxjs/'))?.trim()
}

/** Returns a thrown value as text, with the file and line of the application that created it. */
export function describeThrown(thrown: unknown): string {
  if (!isError(thrown)) return describeValue(thrown)
  return `${thrown.name}: ${thrown.message}${placeOf(thrown)}`
}

/** Returns ` (file.js:12)` for the line of the application that created an error, if it has one. */
export function placeOf(thrown: unknown): string {
  return isError(thrown) ? placeIn(thrown.stack ?? '') : ''
}

/** Returns ` (file.js:12)` for the innermost line of the application in a stack, if it has one. */
export function placeIn(stack: string): string {
  const lines = stack.split('\n').filter((line) => /^\s+at /.test(line))
  const foreign = lines.filter((one) => !isOwn(one))
  // An assertion library creates its error in a file of its own.
  const line = userLine(foreign.filter((one) => !one.includes('node_modules'))) ?? userLine(foreign)
  const place = /[^/\\(]+:\d+(?=:\d+\)?$)/.exec(line ?? '')
  return place === null ? '' : ` (${place[0]})`
}

/** Whether a line of a stack is in this library. */
export function isOwn(line: string): boolean {
  const text = withSlashes(line)
  return OWN.some((folder) => text.includes(folder))
}

function withSlashes(text: string): string {
  return text.replaceAll('\\', '/')
}

/** Whether a line of a stack is in Node.js, or in a builtin of the language. */
export function isNode(line = ''): boolean {
  return line.includes('(node:') || line.includes('at node:') || isBuiltin(line)
}

/** Whether a line of a stack is in a builtin such as `Array.map`. */
export function isBuiltin(line: string): boolean {
  return line.includes('<anonymous>)')
}

let isOutside = false

/** Runs work all of whose calls count as harmless. */
export function harmlessly(work: () => void): void {
  isOutside = true
  try {
    work()
  } finally {
    isOutside = false
  }
}

/**
 * Whether the call only writes to the console, or reads source maps for a stack: neither changes
 * the run.
 */
export function isHarmless(lines: readonly string[]): boolean {
  if (isOutside) return true
  return lines.some(
    (line) => line.includes('node:internal/console') || line.includes('prepareStackTrace'),
  )
}
