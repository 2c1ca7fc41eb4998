/** The parts of a save, which are encoded for their reader or ahead of it. */
import { expect, it } from 'vitest'
import { OpenSaves } from '../../../../src/raft/replication/state/open-saves.ts'

function* encode(state: number[]) {
  for (const value of state) {
    if (value < 0) throw new RangeError('not encodable')
    yield Uint8Array.of(value)
  }
}
const rest = (parts: Iterator<Uint8Array>) => Array.from({ [Symbol.iterator]: () => parts }, ([value]) => value)

it('gives each reader its parts in order, whoever has encoded them', () => {
  const [saves, state] = [new OpenSaves(), [1, 2, 3]]
  const [snapshot, backup] = [saves.add(encode(state)), saves.add(encode(state))]
  expect(snapshot.next().value).toEqual(Uint8Array.of(1))
  while (saves.encodeAhead());
  state.fill(9)
  expect([rest(snapshot), rest(backup)]).toEqual([[2, 3], [1, 2, 3]])
})

it('gives the reader an error from encoding ahead, instead of ending early', () => {
  const saves = new OpenSaves()
  const parts = saves.add(encode([1, -1, 3]))
  while (saves.encodeAhead());
  expect(() => rest(parts)).toThrow('not encodable')
})

it('encodes nothing more for a reader that has returned', () => {
  const saves = new OpenSaves()
  saves.add(encode([1, 2])).return?.()
  expect(saves.encodeAhead()).toBe(false)
})
