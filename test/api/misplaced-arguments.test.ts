/** The errors for an argument that is missing, or that belongs to another call. */
import { expect, it } from 'vitest'
import { z } from 'zod'
import { defineTopic, listen, publish, publishOne } from '../../src/index.ts'
import { type StoreOptions, openStore } from '../../src/raft.ts'
import { alone, openNodes, storeOn } from './kit.ts'

const Anything = defineTopic({ name: 'anything', value: z.unknown() })

it.each([{ heartbeatMs: 1e9 }, { members: [2] }, { storage: 'data' }, { ttl: 1 }, { group: 's' }])(
  'openStore reports %o under its own name',
  async (wrong) => {
    const [node] = await openNodes(1)
    storeOn(node)
    const options = { group: 'other', ...alone(node), ...wrong }
    expect(() => openStore(node, options as StoreOptions)).toThrow(/^openStore: /)
  },
)

it('listen names oneOf() for a queue group', async () => {
  const [node] = await openNodes(1)
  expect(() => listen(node, Anything, '>', { queue: 'workers' } as never)).toThrow('oneOf()')
})

it.each([['hi'], [7], [[1]], [{ id: 7 }]])('publish names publishOne for the value %o', async (value) => {
  const [node] = await openNodes(1)
  expect(() => publish(node, Anything, 'a', value as never)).toThrow('use publishOne')
})

it('publish corrects a misspelt option', async () => {
  const [node] = await openNodes(1)
  expect(() => publish(node, Anything, 'a', { header: {} } as never)).toThrow('did you mean headers?')
})

it('publishOne refuses a missing value, but not undefined', async () => {
  const [node] = await openNodes(1)
  // @ts-expect-error The value is missing.
  expect(() => publishOne(node, Anything, 'hi')).toThrow('publishOne: value: missing')
  expect(() => publishOne(node, Anything, 'hi', undefined)).not.toThrow()
})
