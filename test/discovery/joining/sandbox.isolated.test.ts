/** Nodes in a sandbox that refuses to list the network interfaces, as a hardened systemd unit does. */
import { syncBuiltinESMExports } from 'node:module'
import { Server } from 'node:net'
import os from 'node:os'
import { firstValueFrom } from 'rxjs'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { freePortRange } from '../../../tools/harness/port-range.js'
import { freePorts } from '../../../tools/harness/ports.js'
import { ipv4Address } from '../../../src/discovery/ipv4-pid.ts'
import { wildcardHostFor, ownAddress } from '../../../src/discovery/joining/own-address.ts'
import { createNode, joinCluster } from '../../../src/index.ts'
import { secretOf } from './deployment.ts'

beforeEach(() => {
  vi.spyOn(os, 'networkInterfaces').mockImplementation(() => {
    const fields = { code: 'ERR_SYSTEM_ERROR', errno: os.constants.errno.EAFNOSUPPORT }
    throw Object.assign(new Error('uv_interface_addresses has failed'), fields)
  })
  syncBuiltinESMExports()
})

afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
  syncBuiltinESMExports()
})

it.each([
  ['tls', 'endpoint'],
  ['tcp', 'endpoint'],
  ['tls', 'seed'],
])('a member on %s starts if a name is its %s', { tags: 'slow' }, async (scheme, role) => {
  // A member scans the next ports too, and warns of the node of any other test that it finds there.
  const port = await freePortRange(64)
  const named = `${scheme}://localhost:${port}`
  const node = await joinCluster({
    cluster: 'shop',
    clusterSecret: secretOf(1),
    port,
    seeds: [named],
    endpoint: role === 'endpoint' ? named : undefined,
  })
  const bound = await firstValueFrom(node.bound()).finally(() => node.close())
  expect(bound).toContain(`:${port}`)
})

it('a member whose endpoint leads nowhere yet listens in IPv4', async () => {
  // The resolver refuses a name with an empty label, and asks no server.
  expect(await wildcardHostFor({ scheme: 'tcp', host: 'no..route', port: 7_000 })).toBe('*')
})

it('joinCluster falls back to IPv4 if the machine lists IPv6, and the sandbox refuses it', async () => {
  const eth0 = [{ address: 'fd00::2', family: 'IPv6', internal: false }]
  vi.mocked(os.networkInterfaces).mockReturnValue({ eth0 } as never)
  const hosts: unknown[] = []
  const port = await freePortRange(64)
  const { listen } = Server.prototype
  vi.spyOn(Server.prototype, 'listen').mockImplementation(function (this: Server, ...args) {
    const [{ host }] = args as [{ host?: string }]
    hosts.push(host)
    if (host !== '::') return listen.apply(this, args)
    const error = Object.assign(new Error('listen EAFNOSUPPORT'), { code: 'EAFNOSUPPORT' })
    process.nextTick(() => this.emit('error', error))
    return this
  })
  const node = await joinCluster({
    cluster: 'shop',
    clusterSecret: secretOf(1),
    port,
    minPeers: 0,
    seeds: [`tls://127.0.0.1:${port}`],
    endpoint: `tls://no..route:${port}`,
  })
  await node.close()
  expect(hosts).toEqual(['::', '0.0.0.0'])
})

it('a node that needs the list says which option replaces it', async () => {
  vi.stubEnv('POD_IP', '')
  await expect(ownAddress([])).rejects.toMatchObject({
    code: 'DISCOVERY_FAILED',
    message: expect.stringContaining('pass the host option'),
  })
  expect(ipv4Address).toThrow('set POD_IP')
})

it('a node on plain ZeroMQ fails with advice at an address for which libzmq would abort', async () => {
  const [port] = await freePorts(1)
  const peers = [{ pid: 1, endpoint: `tcp://127.0.0.1:${port}` }]
  await expect(createNode({ cluster: 'shop', peers }, 1)).rejects.toMatchObject({
    code: 'BIND_FAILED',
    message: expect.stringContaining('add AF_NETLINK to RestrictAddressFamilies'),
  })
})
