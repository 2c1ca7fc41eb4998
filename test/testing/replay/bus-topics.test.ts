/** A replay cannot vouch for messages that have bypassed the recording. */
import { expect, it } from 'vitest'
import { z } from 'zod'
import { type ClusterNode, defineTopic, listen } from '../../../src/index.ts'
import { replayRecording, simulate } from '../../../src/testing.ts'

it.each([
  ['nats://node-1', 'bus', false],
  ['nats://node-1', undefined, true],
  ['tcp://node-1:7000', 'bus', true],
] as const)('replayRecording of a node on %s with via: %s says same: %s', (bind, via, expected) => {
  const Prices = defineTopic({ name: 'prices', value: z.number(), via })
  const protocol = (node: ClusterNode) => listen(node, Prices)
  const recording = simulate({ peers: 1, protocol, limits: { recordEvents: 100 } }, (world) => {
    world.run(100)
    return world.node(1).recording()!
  })
  const { same, reasons } = replayRecording({ ...recording, bind }, protocol)
  expect([same, reasons]).toEqual([expected, expected ? [] : [expect.stringContaining("via: 'bus'")]])
})
