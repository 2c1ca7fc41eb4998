/** Finds the line of user code that called a function of Node.js. */
import { CLOSE_PROMISE } from '../../../common/base/promise-of.ts'
import { LIBRARY_FOLDER } from '../../library-folder.ts'
import { describeValue } from '../../../common/base/describe-value.ts'
import { isError } from '../../../common/base/built-ins.ts'
import { fileURLToPath } from 'node:url'

const FRAMES_MAX = 40
/**
 * The number of stack frames that identify a call site. With two, each caller of a shared helper
 * counts as a separate site.
 */
const SITE_FRAMES = 2

/**
 * The substrings that identify this library's own stack frames, whose calls are allowed.
 *
 * They are the library's folder, and the name of the function that creates the promise of
 * `close()`. That name is enough if the library is bundled, and so has no folder. Paths are
 * normalised to forward slashes, because on Windows Node.js prints backslashes but Vitest does not.
 */
const OWN = [
  CLOSE_PROMISE,
  ...(LIBRARY_FOLDER === undefined ? [] : [LIBRARY_FOLDER, fileURLToPath(LIBRARY_FOLDER)]),
].map(withSlashes)

/** A function at which to cut a stack trace. Its frame and all inner frames are omitted. */
export type Below = (...args: never[]) => unknown

/** Returns the lines of the current stack, innermost first, starting with the caller of `below`. */
export function stackLines(below: Below = stackLines, framesMax = FRAMES_MAX): readonly string[] {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = framesMax
  const captured = { stack: '' }
  Error.captureStackTrace(captured, below)
  const lines = captured.stack.split('\n').filter((line) => line.trimStart().startsWith('at '))
  Error.stackTraceLimit = stackTraceLimit
  return lines
}

/** Returns the stack lines that identify where the function `called` was called from. */
export function callSiteOf(called: Below): string {
  const [line, ...callers] = stackLines(called, SITE_FRAMES)
  return [line, ...callers.filter((one) => !isOwn(one) && userLine([one]))].join('\n')
}

/**
 * Returns the innermost stack line outside Node.js, builtins and RxJS, or undefined if there is
 * none.
 */
export function userLine(lines: readonly string[]): string | undefined {
  return lines.find((line) => !isNode(line) && !withSlashes(line).includes('/rxjs/'))?.trim()
}

/** Describes a thrown value. For an error, adds the application's file and line that created it. */
export function describeThrown(thrown: unknown): string {
  if (!isError(thrown)) return describeValue(thrown)
  return `${thrown.name}: ${thrown.message}${placeOf(thrown)}`
}

/** Returns ` (file.js:12)` for the application line that created an error, or `''` if unknown. */
export function placeOf(thrown: unknown): string {
  return isError(thrown) ? placeIn(thrown.stack ?? '') : ''
}

/**
 * Returns ` (file.js:12)` for the innermost application line in a stack, or `''` if there is none.
 */
export function placeIn(stack: string): string {
  const lines = stack.split('\n').filter((line) => /^\s+at /.test(line))
  const foreign = lines.filter((one) => !isOwn(one))
  // Prefer lines outside `node_modules`, because assertion libraries create errors in their own
  // files.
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

/** Runs `work` with the detection of nondeterministic calls turned off. */
export function harmlessly(work: () => void): void {
  isOutside = true
  try {
    work()
  } finally {
    isOutside = false
  }
}

/**
 * Whether a call cannot affect the run: it is made within `harmlessly`, writes to the console, or
 * reads source maps for a stack trace.
 */
export function isHarmless(lines: readonly string[]): boolean {
  if (isOutside) return true
  return lines.some(
    (line) => line.includes('node:internal/console') || line.includes('prepareStackTrace'),
  )
}
