/** The escaping of users' text. */
import { escapeText, jsonLine } from '../../../src/common/base/escape-text.ts'
import { expect, it } from 'vitest'

it('escapes controls, separators, direction overrides and what XML forbids', () => {
  expect(escapeText('\n\u001b\u007f\u0085\u009b\u2028\u2029\u202e\ud800\uffff')).toBe(
    '\\n\\u001b\\u007f\\u0085\\u009b\\u2028\\u2029\\u202e\\ud800\\uffff',
  )
})

it('keeps scripts and emoji that are spelled with joiners', () => {
  const text = 'café 日本語 می\u200Cروم 👩\u200D💻 C:\\temp'
  expect(escapeText(text)).toBe(text)
})

it('keeps the value of JSON', () => {
  const text = Array.from({ length: 0x1e000 }, (_, code) => String.fromCodePoint(code)).join('\\')
  const line = jsonLine(text)
  expect(JSON.parse(line) === text).toBe(true)
  expect(/[\p{Cc}\p{Zl}\p{Zp}]/u.test(line)).toBe(false)
})
