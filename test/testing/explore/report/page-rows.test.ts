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
