/** A node warns if its name has made it listen on loopback. DNS and the transport are fakes. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { Transport } from '../../src/common/ports/transport.ts'
import { systemEnvironment } from '../../src/common/runtime/system.ts'
import { createNode } from '../../src/node/create-node.ts'

vi.mock('node:dns/promises', () => ({
  lookup: async (host: string) => ({ address: host.startsWith('far') ? '192.0.2.1' : '127.0.1.1' }),
}))

async function open(address: string, hosts: string[]) {
  const transport: Transport = {
    name: 'fake',
    bind: (_endpoint, _options, handler) => {
      setImmediate(() => handler.bound(`tcp://${address}:7000`))
      return { send() {}, close: () => void setImmediate(() => handler.closed()) }
    },
    connect: (_endpoint, _options, handler) => ({
      send() {},
      close: () => void setImmediate(() => handler.closed('closed')),
    }),
  }
  const warn = vi.fn<(message: string) => void>()
  const peers = hosts.map((host, at) => ({ pid: at + 1, endpoint: `tcp://${host}:${7000 + at}` }))
  const node = await createNode({ peers, insecure: true }, 1, {
    transport,
    environment: { ...systemEnvironment, warn },
  })
  onTestFinished(() => node.close())
  return { node, warn }
}

it('warns once, and says what to set', async () => {
  const { warn } = await open('127.0.1.1', ['own', 'far-a', 'far-b'])
  await expect
    .poll(() => warn.mock.calls)
    .toEqual([[expect.stringMatching(/"own" resolves to loopback.*tcp:\/\/\*:7000/)]])
})

it('warns only once a peer is on another machine', async () => {
  const { node, warn } = await open('127.0.1.1', ['own', 'own', 'alias', 'localhost'])
  await sleep(50)
  expect(warn).not.toHaveBeenCalled()
  node.addPeer({ pid: 9, endpoint: 'tcp://far:7000' })
  await expect.poll(() => warn.mock.calls).toHaveLength(1)
})

it.each([
  ['own', '192.0.2.2'],
  ['localhost', '127.0.0.1'],
])('is silent if %s resolves to %s', async (host, address) => {
  const { warn } = await open(address, [host, 'far'])
  await sleep(50)
  expect(warn).not.toHaveBeenCalled()
})
