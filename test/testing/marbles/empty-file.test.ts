/** A file without tests must not pass unnoticed. */
import { expect, it, vi } from 'vitest'
import { runMarbleTests } from '../../../src/testing/marbles/run-marble-tests.ts'

it.each(['', '\uFEFF \r\n', '// later\n'])('fails, because %j has no tests', (text) => {
  using warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined)
  expect(runMarbleTests(text, 'a.marbles', [], { throwOnFailure: false })).toEqual([])
  expect(warn.mock.calls.map(([message]) => message)).toEqual(['a.marbles has no marble tests'])
  expect(() => runMarbleTests(text, 'a.marbles', [])).toThrow('a.marbles has no marble tests')
})
