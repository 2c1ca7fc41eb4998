/** `joinCluster` with a short name, where a search domain has a wildcard. */
import system from 'node:dns'
import { expect, it, onTestFinished, vi } from 'vitest'
import { NameServer } from '../../../tools/harness/name-server.js'
import { joinCluster } from '../../../src/index.ts'

it('joins the name as written, whether or not that lists the node', async () => {
  await using server = new NameServer()
  const former = system.getServers()
  system.setServers([await server.start()])
  vi.stubEnv('LOCALDOMAIN', 'shop.test corp.test').stubEnv('RES_OPTIONS', 'ndots:5')
  const warn = vi.spyOn(process, 'emitWarning')
  onTestFinished(() => {
    system.setServers(former)
    vi.unstubAllEnvs().restoreAllMocks()
  })
  server.addresses.set('chat.test', ['127.0.90.1', '127.0.90.2'])
  server.addresses.set('chat.test.corp.test', ['127.0.90.9'])
  const options = { cluster: 'chat', port: 17_390, portCount: 1, insecure: true }
  // With the final dot, a node asks only for the name as written.
  await using first = await joinCluster({ ...options, dns: 'chat.test.', host: '127.0.90.1' })
  await using listed = await joinCluster({ ...options, dns: 'chat.test', host: '127.0.90.2' })
  await using unlisted = await joinCluster({ ...options, dns: 'chat.test', host: '127.0.90.3' })
  expect([first, listed, unlisted].map(({ peers }) => peers.value.size)).toEqual([2, 2, 2])
  expect(warn).not.toHaveBeenCalled()
})
