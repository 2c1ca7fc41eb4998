/** It replaces the clock that all nodes of a process share, so it needs a process of its own. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { runtime } from '../../../../src/common/runtime/runtime.ts'
import { systemEnvironment } from '../../../../src/common/runtime/system.ts'
import { readFrames } from '../../../../src/node/transports/zmq/read-frames.ts'

it('reads for half of a turn in which other work takes 100 ms', async () => {
  let nowMs = 0
  const clocks = [vi.spyOn(runtime, 'nowMs'), vi.spyOn(systemEnvironment, 'monotonicMs')]
  for (const clock of clocks) clock.mockImplementation(() => nowMs)
  onTestFinished(() => clocks.forEach((clock) => clock.mockRestore()))
  let left = 400
  const socket = {
    receive: async () => (left-- > 0 ? [Buffer.alloc(1)] : Promise.reject(new Error('closed'))),
  }
  const reading = readFrames(socket as never, () => (nowMs += 2))
  const perTurn: number[] = []
  for (let before = left; before > 0; before = left) {
    await new Promise(setImmediate)
    nowMs += 100
    perTurn.push(before - left)
  }
  await reading
  expect(Math.max(...perTurn)).toBe(51)
})
