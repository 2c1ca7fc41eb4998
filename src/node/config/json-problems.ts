/** Finds syntax errors and duplicate keys in JSON text, with their lines and columns. */
import { printParseErrorCode, visit } from 'jsonc-parser'
import { describeValue } from '../../common/base/describe-value.ts'

/** The most duplicate keys to report, so that the error stays short. */
const DUPLICATES_MAX = 10
/** The deepest nesting that is read. The parser is recursive, and would overflow the stack. */
const DEPTH_MAX = 1_000
/** Matches a space other than U+0020, such as a no-break space from a web page. */
const SPECIAL_SPACE = /(?! )\p{Zs}/u

/** What is wrong with a text. Each message begins with a position, such as `line 3, column 5`. */
export interface JsonProblems {
  /** The first syntax error. The message quotes none of the text, which may hold a secret. */
  readonly syntaxError: string | undefined
  /** The first duplicate keys, for which `JSON.parse` would silently keep the last value. */
  readonly duplicates: readonly string[]
}

/** Ends a `visit` early, which would otherwise go on after an error. */
class InvalidSyntax extends Error {}

/** Checks a text against strict JSON, which has no comments and no trailing commas. */
export function findJsonProblems(text: string): JsonProblems {
  const duplicates: string[] = []
  /** A stack with one map per enclosing object or array, from each key to its first position. */
  const enclosing: Map<string, string>[] = []
  const begin = (_offset: number, _length: number, line: number, column: number): void => {
    if (enclosing.push(new Map()) > DEPTH_MAX)
      throw new InvalidSyntax(`${positionOf(line, column)}: nested too deeply`)
  }
  const end = (): void => void enclosing.pop()
  try {
    visit(
      text,
      {
        onObjectBegin: begin,
        onArrayBegin: begin,
        onObjectEnd: end,
        onArrayEnd: end,
        onObjectProperty: (key, _offset, _length, line, column) => {
          const keys = enclosing.at(-1) as Map<string, string>
          const first = keys.get(key)
          if (first === undefined) keys.set(key, positionOf(line, column))
          else if (duplicates.length < DUPLICATES_MAX) {
            const found = `got ${describeValue(key)} again (first seen at ${first})`
            duplicates.push(`${positionOf(line, column)}: expected each key once, ${found}`)
          }
        },
        onError: (code, offset, length, line, column) => {
          const reason = reasonOf(printParseErrorCode(code), text.slice(offset, offset + length))
          throw new InvalidSyntax(`${positionOf(line, column)}: ${reason}`)
        },
      },
      { disallowComments: true },
    )
    return { syntaxError: undefined, duplicates }
  } catch (error) {
    if (!(error instanceof InvalidSyntax)) throw error
    return { syntaxError: error.message, duplicates }
  }
}

/** Formats a line and a column that count from 0. */
function positionOf(line: number, column: number): string {
  return `line ${line + 1}, column ${column + 1}`
}

/** Turns the name of an error code, such as `CommaExpected`, into words. */
function reasonOf(name: string, token: string): string {
  const words = name.replace(/\B[A-Z]/g, ' $&').toLowerCase()
  const isSpace = name === 'InvalidSymbol' && SPECIAL_SPACE.test(token)
  return isSpace ? `${words} (a no-break or other special space)` : words
}
