/** When a framed socket writes. */
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { expect, it, onTestFinished } from 'vitest'
import { FramedSocket } from '../../../../src/node/transports/tls/framed-socket.ts'

it('writes a frame within its task, and joins those that wait for that write', async () => {
  const writes: number[][] = []
  const stream = new Duplex({
    read: () => undefined,
    write: (chunk, _encoding, done) => (writes.push([...chunk]), done()),
  })
  onTestFinished(() => void stream.destroy())
  const socket = Object.assign(stream, { setNoDelay: () => stream }) as Socket
  const limits = { maxPartBytes: 100, maxUnsentBytes: 10_000, silenceMs: 9_000 }
  const framed = new FramedSocket(socket, limits, { frame: () => {}, failed: () => {} })
  for (const byte of [7, 8, 9]) framed.send([Uint8Array.of(byte)])
  expect(writes).toEqual([[0, 0, 0, 1, 7]])
  await expect.poll(() => writes.slice(1)).toEqual([[0, 0, 0, 1, 8, 0, 0, 0, 1, 9]])
})
