import { expect, it, onTestFinished, vi } from 'vitest'
import { runtime } from '../../../../src/common/runtime/runtime.ts'
import { readFrames } from '../../../../src/node/transports/zmq/read-frames.ts'

it('handles small frames that wait in one task, in order, and large ones alone', async () => {
  const clock = vi.spyOn(runtime, 'nowMs').mockReturnValue(0)
  onTestFinished(() => clock.mockRestore())
  const waiting = [20_000, 1, 2, 3].map((bytes) => [Buffer.alloc(bytes)])
  const socket = {
    get readable() {
      return waiting.length > 0
    },
    receive: async () => waiting.shift() ?? Promise.reject(new Error('closed')),
  }
  const [tasks, task] = [[] as number[][], [] as number[]]
  const onFrame = ([part]: Buffer[]) => {
    if (task.push(part!.length) === 1) queueMicrotask(() => tasks.push(task.splice(0)))
  }
  await readFrames(socket as never, onFrame, true)
  expect(tasks).toEqual([[20_000], [1, 2, 3]])
})
