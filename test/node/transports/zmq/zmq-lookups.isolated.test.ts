/** Host names that resolve late: how many are looked up at once, and who need not wait. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { setImmediate } from 'node:timers/promises'
import { PendingDial } from '../../../../src/node/transports/net/pending-dial.ts'
import { HandshakeSlots } from '../../../../src/node/transports/net/handshake-slots.ts'
import { HostNames } from '../../../../src/node/transports/net/host-names.ts'
import { runtime } from '../../../../src/common/runtime/runtime.ts'
import { zmqTransport } from '../../../../src/node/transports/zmq/zmq-transport.ts'

const pending = vi.hoisted(() => new Map<string, (error: Error) => void>())
const asked = vi.hoisted((): string[] => [])
vi.mock('node:dns/promises', () => ({
  lookup: (host: string) => new Promise((_, reject) => void (asked.push(host), pending.set(host, reject))),
}))

it('looks up two names at a time, and none for a connection that was closed before', async () => {
  const transport = zmqTransport()
  const events: string[] = []
  const connect = (host: string) =>
    transport.connect(
      `tcp://${host}:7000`,
      { maxPartBytes: 1_000 },
      {
        queued: (isQueued) => events.push(`${host} ${isQueued ? 'waits' : 'begins'}`),
        opened: () => undefined,
        frame: () => undefined,
        closed: (reason) => events.push(`${host} ${reason}`),
      },
    )
  const [, , c] = ['a', 'b', 'c', 'd'].map(connect)
  await setImmediate()
  expect([...pending.keys()]).toEqual(['a', 'b'])
  c?.close(0)
  await setImmediate()
  pending.get('a')?.(new Error('not found'))
  await setImmediate()
  expect([...pending.keys()]).toEqual(['a', 'b', 'd'])
  expect(events).toEqual(['c waits', 'd waits', 'c closed', 'd begins', 'a not found'])
})

function dialler() {
  asked.length = 0
  let nowMs = 0
  const clock = vi.spyOn(runtime, 'nowMs').mockImplementation(() => nowMs)
  onTestFinished(() => clock.mockRestore())
  const queues = { hostNames: new HostNames(), handshakeSlots: new HandshakeSlots(1) }
  const dial = (host: string, atMs = nowMs) => {
    nowMs = atMs
    const pending = new PendingDial(queues, {})
    return { pending, result: pending.wait({ scheme: 'tcp', host, port: 7000 }, false).catch(({ message }) => message) }
  }
  return dial
}

it('shares a look-up between the connections to one name, however long it hangs', async () => {
  const dial = dialler()
  const waiting = [dial('slow'), dial('slow'), dial('slow')]
  dial('other')
  await setImmediate()
  expect(asked).toEqual(['slow', 'other'])
  waiting.shift()?.pending.cancel()
  waiting.push(dial('slow', 60_000))
  await setImmediate()
  pending.get('slow')?.(new Error('timed out'))
  expect(await Promise.all(waiting.map(({ result }) => result))).toEqual(Array(3).fill('timed out'))
  expect(asked).toEqual(['slow', 'other'])
})

it('repeats a hanging look-up once, if no other name needs the thread', async () => {
  const dial = dialler()
  const counts = []
  for (const atMs of [0, 1_000, 5_000, 10_000]) {
    dial('only', atMs)
    await setImmediate()
    counts.push(asked.length)
  }
  expect(counts).toEqual([1, 1, 2, 2])
})
