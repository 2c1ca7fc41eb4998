/** Peers whose names have several addresses, or get no answer. */
import { expect, it, vi } from 'vitest'
import { createNode } from '../../../../src/index.ts'
import { firstValueFrom } from 'rxjs'
import { localConfig } from '../../../../examples/local-config.ts'
import { setImmediate } from 'node:timers/promises'
import { zmqTransport } from '../../../../src/node/transports/zmq/zmq-transport.ts'
import '../../../support/refuse-warnings.ts'

const lookup = vi.hoisted(() => vi.fn())
vi.mock('node:dns/promises', () => ({ lookup }))

it.each([false, true])('reaches the second address of a name (hardened: %s)', async (hardened) => {
  lookup.mockResolvedValue(['127.0.0.9', '127.0.0.1'].map((address) => ({ address, family: 4 })))
  const local = await localConfig('names', 2)
  const peers = local.peers.map(({ pid, endpoint }) => ({
    pid,
    bind: endpoint,
    endpoint: endpoint.replace('127.0.0.1', 'two.test'),
  }))
  await using one = await createNode({ peers, insecure: true, hardened }, 1)
  await using two = await createNode({ peers, insecure: true, hardened }, 2)
  one.outbox.next({ pid: 2, msg: 'hello' })
  expect((await firstValueFrom(two.inbox)).msg).toBe('hello')
  expect(lookup).toHaveBeenCalledWith('two.test', { all: true })
})

it('looks up a new name ahead of names that got no answer', async () => {
  const transport = zmqTransport()
  const dial = (host: string) =>
    new Promise((closed) => {
      transport.connect(
        `tcp://${host}:7000`,
        { maxPartBytes: 1_000 },
        { opened: vi.fn(), frame: vi.fn(), closed },
      )
    })
  lookup.mockRejectedValue(Object.assign(new Error('timed out'), { code: 'EAI_AGAIN' }))
  await Promise.all(['a', 'b', 'c'].map(dial))
  lookup.mockReset().mockReturnValue(new Promise(() => undefined))
  for (const host of ['a', 'b', 'c', 'healthy']) void dial(host)
  await setImmediate()
  expect(lookup.mock.calls.map(([host]) => host).sort()).toEqual(['a', 'healthy'])
})
