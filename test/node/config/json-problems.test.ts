/** `findJsonProblems`: the position and the reason of what is not JSON, and duplicate keys. */
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { findJsonProblems } from '../../../src/node/config/json-problems.ts'

it.each([
  ['', 'line 1, column 1: value expected'],
  ['{', 'line 1, column 2: close brace expected'],
  ['{"a":}', 'line 1, column 6: value expected'],
  ['{"a":1,}', 'line 1, column 8: property name expected'],
  ['{\n  "peers": [\n    {},\n  ]\n}', 'line 4, column 3: value expected'],
  ['{\r\n  "a": 1\r\n  "b": 2\r\n}', 'line 3, column 3: comma expected'],
  ['\r\r  {"a" 1}', 'line 3, column 8: colon expected'],
  ["{'a':1}", 'line 1, column 2: invalid symbol'],
  ['{"a":"b\nc"}', 'line 1, column 6: unexpected end of string'],
  ['"C:\\keys"', 'line 1, column 1: invalid escape character'],
  ['1 // one', 'line 1, column 3: invalid comment token'],
  ['{"a":\u00A01}', 'line 1, column 6: invalid symbol (a no-break or other special space)'],
  ['["a" "b\u00A0c"]', 'line 1, column 6: comma expected'],
  ['['.repeat(5_000), 'line 1, column 1001: nested too deeply'],
])('names the position and the reason of the syntax error in text %#', (text, expected) => {
  expect(findJsonProblems(text).syntaxError).toBe(expected)
})

it('finds a duplicate key only within one object, also if it is escaped', () => {
  expect(findJsonProblems('[{"a":{"a":1}},{"a":[{"a":2}],\n"\\u0061":3}]').duplicates).toEqual([
    'line 2, column 1: expected each key once, got "a" again (first seen at line 1, column 17)',
  ])
})

it('finds a syntax error exactly if JSON.parse throws', () => {
  const pieces = fc.constantFrom('', ...'{}[]:,"\\/* \t\v\f\r\n0-+.eEtrue\0\u0001\u00A0\u2028\uFEFF')
  const changed = fc.tuple(fc.json(), fc.nat(), pieces).map(([text, at, piece]) => {
    const start = at % (text.length + 1)
    return text.slice(0, start) + piece + text.slice(start + (at % 2))
  })
  const short = fc.array(pieces, { maxLength: 6 }).map((all) => all.join(''))
  const agrees = (text: string) => {
    if (findJsonProblems(text).syntaxError === undefined) JSON.parse(text)
    else expect(() => JSON.parse(text)).toThrow(SyntaxError)
  }
  fc.assert(fc.property(fc.oneof(changed, short), agrees), { numRuns: Number(process.env['SEEDS'] ?? 500), seed: 1 })
})
