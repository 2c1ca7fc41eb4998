/** `dns` against name servers that cache, fail or stay silent. */
import { firstValueFrom, from, timeout } from 'rxjs'
import { dns } from '../../src/discovery.ts'
import { expect, it, onTestFinished, vi } from 'vitest'
import { NameServer } from '../../tools/harness/name-server.js'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import system from 'node:dns'
import { systemResolver } from '../../src/discovery/dns-resolver.ts'

function useServer(...servers: string[]) {
  const former = system.getServers()
  system.setServers(servers)
  onTestFinished(() => {
    system.setServers(former)
    vi.restoreAllMocks()
  })
}

const addresses = () => firstValueFrom(from(systemResolver.addresses('orders.test')))

it('asks again within the TTL, and takes IPv6 only for a name without IPv4', async () => {
  await using server = new NameServer()
  server.cacheMs = 0
  useServer(await server.start())
  server.addresses.set('orders.test', ['127.0.0.2', '::1'])
  expect(await addresses()).toEqual(['127.0.0.2'])
  server.addresses.set('orders.test', ['::1'])
  expect(await addresses()).toEqual(['::1'])
  server.failing.add('A')
  await expect(addresses()).rejects.toMatchObject({ code: 'ESERVFAIL' })
})

it('prefers the family in which the node listens', async () => {
  await using server = new NameServer()
  useServer(await server.start())
  server.addresses.set('orders.test', ['127.0.0.2', '::1']).set('old.test', ['127.0.0.3'])
  const asIpv6 = (name: string) => firstValueFrom(from(systemResolver.addresses(name, 6)))
  expect([await asIpv6('orders.test'), await asIpv6('old.test')]).toEqual([['::1'], ['127.0.0.3']])
})

it('skips name servers that are dead or fail, but not one that denies the name', async () => {
  await using silent = createSocket('udp4').bind(0, '127.0.0.1')
  await once(silent, 'listening')
  await using failing = new NameServer()
  await using empty = new NameServer()
  await using working = new NameServer()
  failing.failing.add('A')
  working.addresses.set('orders.test', ['127.0.0.2'])
  const dead = `127.0.0.1:${silent.address().port}`
  const [fails, denies, works] = [await failing.start(), await empty.start(), await working.start()]
  useServer(dead, fails, works)
  const inTime = () => firstValueFrom(from(addresses()).pipe(timeout(3_000)))
  expect(await inTime()).toEqual(['127.0.0.2'])
  for (const servers of [[denies, works], [dead, denies]]) {
    system.setServers(servers)
    await expect(inTime()).rejects.toMatchObject({ code: 'ENOTFOUND' })
  }
  system.setServers([fails, fails])
  await expect(inTime()).rejects.toMatchObject({ code: 'ESERVFAIL' })
})

it('cancels a query to a silent server when unsubscribed', async () => {
  await using silent = createSocket('udp4').bind(0, '127.0.0.1')
  await once(silent, 'listening')
  useServer(`127.0.0.1:${silent.address().port}`)
  const query = vi.spyOn(system.promises.Resolver.prototype, 'resolve4')
  const subscription = dns('orders.test', { port: 7000 }).subscribe()
  await once(silent, 'message')
  subscription.unsubscribe()
  await expect(query.mock.results[0]?.value).rejects.toMatchObject({ code: 'ECANCELLED' })
})

it('does not take the SRV target "." for a host', async () => {
  await using server = new NameServer()
  useServer(await server.start())
  server.services.set('orders.test', ['.', 'a.test'])
  const pid = vi.fn(() => 1)
  await firstValueFrom(dns('orders.test', { srv: '', pid }))
  expect(pid.mock.calls).toEqual([[{ host: 'a.test', port: 7000 }]])
})
