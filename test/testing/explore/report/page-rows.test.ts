import { expect, it } from 'vitest'
import { rowsOf } from '../../../../src/testing/explore/report/page-rows.ts'

type Arguments = Parameters<typeof rowsOf>

it.each([
  [5, ['save', 'output', 'violation']],
  [6, ['output', 'save', 'violation']],
])('an output at 5 ms and a save that is noticed next, at %i ms, are in the order of time', (atMs, kinds) => {
  const steps = [{ kind: 'output', atMs: 5, pids: [1], position: 0, repeats: 0, json: 'x', text: () => 'x' }] as unknown as Arguments[0]
  const changes: Arguments[1] = [{ atMs, pid: 1, part: 'state', value: 1, position: 1 }]
  const rows = rowsOf(steps, changes, { atMs: 7, check: 'agreement', detail: '' } as Arguments[2])
  expect(rows.map(({ kind }) => kind)).toEqual(kinds)
})

const terms = (count: number) => Array.from({ length: count }, () => 1)
const text = 'x'.repeat(40)

it.each([
  ['a short list', { log: [1, 2] }, { log: [1, 3] }, 'log:[1, 3]'],
  ['an append', { log: terms(20) }, { log: [...terms(20), 2, 3] }, 'log:[(20 same), 2, 3]'],
  ['a truncation', { log: terms(20) }, { log: terms(18) }, 'log:[(18 same), (2 fewer)]'],
  ['a new end', terms(20), [...terms(17), 2], '[(17 same), (2 fewer), 2]'],
  ['a nested field', [{ text, done: 0 }], [{ text, done: 1 }], '[{… done:1}]'],
  ['a text', { text }, { text: `${text}y` }, 'text:…xxxxxxxxy"'],
])('the row of a save shows the difference of %s', (_, before, after, expected) => {
  const changes = [before, after].map((value) => ({ atMs: 1, pid: 1, part: 'state', value, position: 0 }))
  const rows = rowsOf([], changes, { atMs: 7, check: 'agreement', detail: '' } as Arguments[2])
  expect(rows[1]?.label).toEqual(['saved', expected])
})

it('reads each step of a long story a few times, however many saves it has', () => {
  const length = 1_000
  let reads = 0
  const all = Array.from({ length }, (_, position): Arguments[0][number] => ({
    kind: 'fault',
    position,
    pids: [1],
    repeats: 0,
    text: () => 'heal',
    get atMs() {
      reads++
      return position
    },
  }))
  const saves = all.map(({ position }) => ({
    position,
    atMs: position + 0.5,
    pid: 1,
    part: 'storage',
    value: position,
  }))
  const violation = { atMs: length, check: 'end', detail: 'never' } as Arguments[2]
  const rows = rowsOf([all[0]!, all[500]!, all.at(-1)!], saves, violation, all)
  const saved = rows.filter(({ kind }) => kind === 'save').map(({ json }) => json)
  expect(saved).toEqual([0, 500, 999])
  expect(reads).toBeLessThan(10 * length)
})
