import { expect, it } from 'vitest'
import { slotIndex } from '../../../src/common/codec/key-cache.ts'
import { messagePack } from '../../../src/common/codec/message-pack.ts'

const codec = messagePack()
const decode = (...bytes: number[]) =>
  codec.decode(Uint8Array.of(0xa0 | bytes.length, ...bytes), 0, 1 + bytes.length)

it('a recent text is not mistaken for other bytes with the same hash', () => {
  const texts = ['a1b2c', 'a2b2c', 'a1b2c', 'aébc', 'aèbc', '']
  expect(texts.map((text) => decode(...Buffer.from(text)))).toEqual(texts)
  expect(() => decode(...Buffer.from('aébc', 'latin1'))).toThrow('not UTF-8')
})

it('a hundred numbered names do not evict each other', () => {
  const names = Array.from({ length: 100 }, (_, index) => Buffer.from(`worker-${100 + index}`))
  expect(new Set(names.map((name) => slotIndex(name, 0, name.length))).size).toBe(100)
})
