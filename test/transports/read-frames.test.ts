/** How long frames are read before other tasks have their turn. */
import type { Router } from 'zeromq'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { runtime } from '../../src/ports/runtime.ts'
import { readFrames } from '../../src/transports/zmq/read-frames.ts'

const SLOW_MS = 20

/** A socket whose second frame is waited for, and whose further ones are there. */
function socketOf(count: number): { socket: Router; arrive: () => void } {
  let arrive = (): void => undefined
  let received = 0
  const second = new Promise<void>((resolve) => (arrive = resolve))
  const receive = async (): Promise<Buffer[]> => {
    if (received === count) throw new Error('closed')
    if (received++ === 1) await second
    return [Buffer.from('id'), Buffer.from([received])]
  }
  return { socket: { receive } as unknown as Router, arrive }
}

// On the real clock, a preempted process looks like a slow task.
let nowMs = 0
beforeEach(() => {
  const clock = vi.spyOn(runtime, 'nowMs').mockImplementation(() => nowMs)
  return () => clock.mockRestore()
})

function beBusy(): void {
  nowMs += SLOW_MS
}

describe('readFrames', () => {
  it('reads on after a slow task: the frames that came meanwhile precede the next one', async () => {
    const { socket, arrive } = socketOf(4)
    let frames = 0
    const read = readFrames(socket, () => frames++)
    const framesBeforeNextTask = await new Promise<number>((resolve) => {
      setImmediate(() => {
        beBusy()
        arrive()
        setImmediate(() => resolve(frames))
      })
    })
    expect(framesBeforeNextTask).toBe(4)
    await read
  })

  it.each(['receive', 'handle'])(
    'lets other tasks run after a frame that is slow to %s',
    async (what) => {
      const { socket, arrive } = socketOf(3)
      let frames = 0
      arrive()
      const receive = async (): Promise<Buffer[]> => {
        if (what === 'receive') beBusy()
        return socket.receive() as Promise<Buffer[]>
      }
      const read = readFrames({ receive } as unknown as Router, () => {
        if (what === 'handle') beBusy()
        frames++
      })
      expect(await new Promise((resolve) => setImmediate(() => resolve(frames)))).toBe(1)
      await read
    },
  )
})
