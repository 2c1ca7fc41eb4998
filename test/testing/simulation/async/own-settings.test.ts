/** The setting `callsAfterStall` reaches the node of a simulated `createNode`. */
import { expect, it } from 'vitest'
import { servicesOf } from '../../../../src/common/ports/node-services.ts'
import { createNode } from '../../../../src/index.ts'
import { simulateAsync } from '../../../../src/testing.ts'

const peers = [{ pid: 1, endpoint: 'tcp://127.0.0.1:7001' }]
const setting = { callsAfterStall: 'send' } as const

it.each([
  ['its config', () => createNode({ peers, ...setting }, 1)],
  ['its options', () => createNode({ peers }, 1, setting)],
])('createNode takes callsAfterStall from %s', (_, open) =>
  simulateAsync({ peers: 1 }, async (world) => {
    const node = await world.as(1, open)
    expect(servicesOf(node)?.limits).toMatchObject(setting)
  }),
)
