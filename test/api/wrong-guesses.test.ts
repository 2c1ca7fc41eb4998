/** A plausible but wrong option or config is refused with the name of what to use. */
import { TestScheduler } from 'rxjs/testing'
import { expect, it } from 'vitest'
import { createNode, joinCluster, memoryTransport, openNode } from '../../src/index.ts'
import { testNodes } from '../../src/testing.ts'

const LOCAL = 'tcp://127.0.0.1:'
const config = { selfHandle: LOCAL, peersHandle: LOCAL, peersPid: '1,2', startAddress: 7000 }

it('an unknown option of testNodes names simulate', () => {
  expect(() => testNodes(new TestScheduler(() => {}), 2, { latencyMs: 5 } as never)).toThrow(
    /latencyMs: unknown option.*use simulate/,
  )
})

it('the option codec names typed', async () => {
  const options = { codec: {}, transport: memoryTransport({ microtask: queueMicrotask }) }
  const advice = 'use typed(node, codec)'
  expect(() => openNode(config, 1, options)).toThrow(advice)
  await expect(createNode(config, 1, options)).rejects.toThrow(advice)
  await expect(joinCluster({ cluster: 'a', host: '127.0.0.1', ...options })).rejects.toThrow(advice)
})

it.each([
  ['selfHandle', 'INSECURE_BIND'],
  ['peersHandle', 'INSECURE_CONNECT'],
])('a remote %s without keys names keygen --shared', (field, code) => {
  const open = () =>
    openNode({ ...config, [field]: 'tcp://192.0.2.1:' }, 1, {
      transport: memoryTransport({ microtask: queueMicrotask }),
    })
  expect(open).toThrow(
    expect.objectContaining({ code, message: expect.stringContaining('keygen --shared') }),
  )
})
