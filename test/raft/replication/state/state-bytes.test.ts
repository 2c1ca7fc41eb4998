/** States as bytes. */
import { decodeState, encodeState } from '../../../../src/raft/replication/state/state-bytes.ts'
import { describe, expect, it } from 'vitest'

describe('the bytes of a state', () => {
  it.each([
    ['a Map in a Map', new Map([['a', new Map([[1, 'x']])]])],
    ['a Set of arrays', new Set([[1], [2]])],
    ['objects with the keys that stand for a Map', { '\0map': 1, '\0\0set': [{ '\0': 2 }] }],
    ['bytes, dates and large integers', [new Uint8Array([1, 2]), new Date(3), 2n ** 60n]],
    ['nothing', undefined],
  ])('have %s', (_, state) => {
    expect(decodeState(encodeState(1, state))).toEqual(state)
  })

  it('begin with their kind', () => {
    expect(encodeState(7, 'x')[0]).toBe(7)
  })

  it('refuse what would come back as something else', () => {
    class Account {
      balance = 1
    }
    expect(() => encodeState(1, new Map([['a', new Account()]]))).toThrow(/Account/)
    expect(() => encodeState(1, { a: () => 1 })).toThrow(/function/)
  })
})
