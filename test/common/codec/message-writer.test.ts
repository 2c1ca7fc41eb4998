/** The memory of messages that grow through several buffers. */
import { afterEach, expect, it, vi } from 'vitest'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import { messagePack } from '../../../src/common/codec/message-pack.ts'

const listOf = (items: number, mark: string) => Array.from({ length: items }, () => mark.repeat(250))

afterEach(() => void vi.restoreAllMocks())

it('never writes over a finished message', { tags: 'slow' }, () => {
  const [codec, random] = [messagePack(), seededRandom(1)]
  const messages = Array.from({ length: 60 }, (_, at) => listOf(Math.floor(random() * 1_500), String.fromCharCode(48 + at)))
  const encoded = messages.map((msg) => codec.encode(msg, 0))
  expect(encoded.map(({ memory, start, end }) => String(codec.decode(memory, start, end)))).toEqual(messages.map(String))
})

it('allocates only the result, once a message of that size has been written', () => {
  const codec = messagePack()
  const msg = listOf(800, 'x')
  codec.encode(msg, 0)
  const allocate = vi.spyOn(Buffer, 'allocUnsafeSlow')
  for (let count = 0; count < 10; count++) codec.encode(msg, 0)
  expect(allocate).toHaveBeenCalledTimes(10)
})

it('keeps the bytes for one receiver out of the memory for another', () => {
  const codec = messagePack()
  const outgrown = new Set<unknown>()
  const allocate = vi.spyOn(Buffer, 'allocUnsafeSlow')
  codec.encode(listOf(800, 'x'), 0, undefined, 1)
  for (const { value } of allocate.mock.results) outgrown.add(value)
  for (const items of [100, 200, 400]) {
    expect(outgrown.has(codec.encode(listOf(items, 'y'), 0, undefined, 2).memory)).toBe(false)
  }
})
