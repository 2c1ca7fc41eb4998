/** Long values are shortened around what tells them apart. */
import { expect, it } from 'vitest'
import { Abbreviations } from '../../../../src/testing/explore/report/abbreviations.ts'

function written(...values: readonly unknown[]): readonly string[] {
  const abbreviations = new Abbreviations()
  return values.map((value) => abbreviations.add('group', value)).map((write) => write())
}
const x = (count: number) => 'x'.repeat(count)
const numbers = (count: number) => Array.from({ length: count }, (_, at) => 1_000 + at)

it('writes up to 160 characters whole, and up to 48 of a part', () => {
  expect(written(x(158))).toEqual([`"${x(158)}"`])
  expect(written(x(159))).toEqual([`"${x(16)}…" (159 characters)`])
  expect(written({ a: x(46), b: x(47), c: x(99) })).toEqual([
    `{"a":"${x(46)}","b":"${x(16)}…" (47 characters),"c":"${x(16)}…" (99 characters)}`,
  ])
})

it.each([
  ['the middle', 100, `"${x(16)}…${x(16)}a${x(15)}…" (200 characters)`],
  ['the beginning', 20, `"${x(20)}a${x(15)}…" (200 characters)`],
  ['the place that just joins the beginning', 32, `"${x(32)}a${x(15)}…" (200 characters)`],
  ['the end', 184, `"${x(16)}…${x(16)}a${x(15)}"`],
])('shows where two strings differ in %s', (_, at, expected) => {
  expect(written(...['a', 'b'].map((odd) => x(at) + odd + x(199 - at)))).toEqual([expected, expected.replace('xa', 'xb')])
})

it('shows the differences from several strings in their order', () => {
  const [text] = written(x(200), `${x(150)}a`, `${x(60)}a`)
  expect(text).toBe(`"${x(16)}…${x(32)}…${x(32)}…" (200 characters)`)
})

it('keeps the beginning of a list, its last item and the first that differs', () => {
  expect(written(numbers(50))).toEqual(['[1000,1001,1002,1003,…45 more,1049]'])
  expect(written(numbers(50), numbers(50).with(20, 7).with(30, 8))).toEqual([
    '[1000,1001,1002,1003,…16 more,1020,…28 more,1049]',
    '[1000,1001,1002,1003,…16 more,7,…28 more,1049]',
  ])
})

it('keeps twelve fields of an object, and each field that differs', () => {
  const fields = Object.fromEntries(numbers(30).map((_, at) => [`k${at}`, at]))
  const first = JSON.stringify(fields).split(',"k12"')[0]
  expect(written(fields, { ...fields, k20: null, k28: {} })).toEqual([
    `${first},…8 more,"k20":20,…7 more,"k28":28,…1 more}`,
    `${first},…8 more,"k20":null,…7 more,"k28":{},…1 more}`,
  ])
})

it('follows a difference into its own field only', () => {
  const [text] = written({ a: numbers(50), b: numbers(50) }, { a: numbers(50), b: numbers(50).with(9, 0) })
  expect(text).toBe('{"a":[1000,1001,1002,1003,…45 more,1049],"b":[1000,1001,1002,1003,…5 more,1009,…39 more,1049]}')
})

it('compares a value only with those of its group', () => {
  const abbreviations = new Abbreviations()
  const write = abbreviations.add('one', x(200))
  abbreviations.add('other', x(100))
  expect(write()).toBe(`"${x(16)}…" (200 characters)`)
})

it('escapes what would move the cursor, in short and in long values', () => {
  expect(written('\u202e')).toEqual([String.raw`"\u202e"`])
  expect(written(`\u202e${x(199)}`)).toEqual([String.raw`"\u202e${x(15)}…" (200 characters)`])
})

it('shows no particular place of a value that differs in its type', () => {
  expect(written({ a: `1${x(199)}` }, { a: null }, null)[0]).toBe(`{"a":"1${x(15)}…" (200 characters)}`)
})
