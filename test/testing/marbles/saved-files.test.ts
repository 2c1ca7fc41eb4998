/** Marble files as editors and web pages store them. */
import { expect, it } from 'vitest'
import {
  parseMarbleTests,
  renderSvg,
  rewriteMarbleTests,
  runMarbleTests,
} from '../../../src/testing.ts'
import { COMMANDS } from './commands/registry.ts'

const BLANK = '# title\ndedupe 3\nsource -a-a-|\na = 2: "x\u00A0y"\n----\n'
const TEXT = rewriteMarbleTests(BLANK, 'a', COMMANDS)

it.each([
  ['CR line ends', TEXT.replaceAll('\n', '\r')],
  ['a byte order mark', `\uFEFF${TEXT}`],
  ['no-break spaces', TEXT.replaceAll(' ', '\u00A0')],
])('gives the same result with %s', (_, text) => {
  expect(runMarbleTests(text, 'a', COMMANDS)).toEqual(runMarbleTests(TEXT, 'a', COMMANDS))
})

it.each(['\r', '\r\n'])('keeps the line end %j and the spaces of strings in a rewrite', (end) => {
  const rewritten = rewriteMarbleTests(BLANK.replaceAll('\n', end), 'a', COMMANDS)
  expect(rewritten).toBe(TEXT.replaceAll('\n', end))
  expect(rewritten).toContain('"x\u00A0y"')
})

it('refuses UTF-16, and an integer that it would round', () => {
  expect(() => parseMarbleTests(`${Buffer.from(`\uFEFF${TEXT}`, 'utf16le')}`, 'a')).toThrow(
    'not UTF-8 text',
  )
  expect(() => parseMarbleTests(TEXT.replace(/".*"/, '1234567890123456789'), 'a')).toThrow(
    /a:4: .*would be rounded/,
  )
})

it('quotes only the start of a value that nests too deeply', () => {
  const text = BLANK.replace(/2: .*/, `${'['.repeat(100_000)}${']'.repeat(100_000)}`)
  expect(() => runMarbleTests(text, 'a', COMMANDS)).toThrow(/^a:1: "\[{1,200}…" is not a value/)
})

it('draws no character that XML forbids', () => {
  const text = TEXT.replace('title', '\u001B[1m\uFFFF')
  const svg = renderSvg(parseMarbleTests(text, 'a')[0]!.test, text)
  expect(svg).toContain('\\u001b[1m\\uffff')
  expect(svg.replaceAll('\n', '')).not.toMatch(/[\p{Cc}\uFFFF]/u)
})
