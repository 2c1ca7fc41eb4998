/** Nodes over TLS: identity, reloading, discovery, and the other features beside them. */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as t from 'io-ts'
import { filter, firstValueFrom, interval, toArray } from 'rxjs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type ClusterNode, type NodeOptions, createNode, memoryTransport } from 'rx-cluster'
import { defineStream, observe, serve } from 'rx-cluster'
import { dns, seeds } from 'rx-cluster/discovery'
import { fileStorage, openStore } from 'rx-cluster/raft'
import { credentialSourceOf } from '../../src/node/config/tls-settings.ts'
import { identifier, namesOf } from '../../src/common/keys/certificate-names.ts'
import { generateClusterSecret } from '../../src/common/keys/cluster-secret.ts'
import { tlsTransport } from '../../src/node/transports/tls/tls-transport.ts'
import { testAuthority } from './transports/certificates.ts'
// @ts-ignore The harness is JavaScript without declarations.
import { freePort } from '../../tools/harness/ports.js'

const [ca, nextCa] = await Promise.all([testAuthority([1, 2, 3]), testAuthority([1, 2])])
const { tls } = ca
const NODE_1 = 'URI:urn:rx-cluster:default:1'
const PATIENT = { timeout: 30_000, interval: 10 }
const endpoints = new Map<ClusterNode, string>()
const peerOf = (node: ClusterNode) => ({ pid: node.pid, endpoint: endpoints.get(node)! })

async function open(pid: number, options: NodeOptions = { tls }, scheme = 'tls') {
  const endpoint = `${scheme}://127.0.0.1:${await freePort()}`
  const node = await createNode({ endpoint, closeTimeoutMs: 0 }, pid, options)
  onTestFinished(() => node.close())
  endpoints.set(node, endpoint)
  return node
}

async function connect(...nodes: ClusterNode[]) {
  for (const node of nodes)
    for (const other of nodes) if (other !== node) node.addPeer(peerOf(other))
  await Promise.all(nodes.map((node) => firstValueFrom(node.ready())))
}

const reasonOf = (node: ClusterNode, pid: number) =>
  expect.poll(() => node.links.value.get(pid)?.reason, PATIENT)

describe('a node does not start', async () => {
  const expired = await ca.issue(NODE_1, { days: 0 })
  const serverOnly = await ca.issue(NODE_1, { extra: ['extendedKeyUsage=serverAuth'] })
  const memory = memoryTransport({ microtask: queueMicrotask })
  it.each<[string, string, NodeOptions]>([
    ['CERTIFICATE_INVALID', 'expired at', { tls: expired }],
    ['CERTIFICATE_INVALID', 'issued under the CA', { tls: { ...tls, caFile: nextCa.tls.caFile } }],
    ['CERTIFICATE_INVALID', 'of node 2, not of node 1', { tls: ca.filesOf(2) }],
    ['CERTIFICATE_INVALID', 'clientAuth', { tls: serverOnly }],
    ['CERTIFICATE_INVALID', 'issue one for n-0', { tls: { ...tls, identity: 'n-{ordinal}' } }],
    ['CERTIFICATE_INVALID', 'no certificate', { tls: { ...tls, certFile: tls.keyFile } }],
    ['KEY_MISMATCH', 'does not match', { tls: { ...tls, keyFile: expired.keyFile } }],
    ['KEY_FILE_UNREADABLE', 'ENOENT', { tls: { ...tls, caFile: 'missing.crt' } }],
    ['KEY_FILE_UNREADABLE', 'certificate file', { tls: { ...tls, certFile: 'missing.pem' } }],
    ['KEYS_MISSING', 'tls.certFile', {}],
    [
      'KEYS_CONFLICT',
      'both a cluster secret and certificates',
      { tls, clusterSecret: generateClusterSecret() },
    ],
    ['KEYS_CONFLICT', '"memory" cannot verify their pids', { transport: memory }],
    ['INVALID_ARGUMENT', 'identity', { tls: { ...tls, identity: 'no number' } }],
  ])('with %s: %s', async (code, text, options) => {
    await expect(open(1, options)).rejects.toMatchObject({
      code,
      message: expect.stringContaining(text),
    })
  })

  it('with credentials that would be ignored', async () => {
    const transport = { ...memory, traits: { proves: 'nothing' } } as const
    const keyed = { transport, clusterSecret: generateClusterSecret() }
    await expect(open(1, keyed, 'tcp')).rejects.toThrow('has keys')
    await expect(open(1, { tls }, 'tcp')).rejects.toThrow('cannot use the tls option')
    await expect(createNode({ endpoint: 'inproc://a', tls }, 1)).rejects.toThrow('expected tls://')
  })

  it('with mixed schemes', async () => {
    const [one, two] = [await open(1), await open(2, {}, 'tcp')]
    const [a, b] = [peerOf(one), peerOf(two)]
    await expect(createNode({ peers: [a, b] }, 1)).rejects.toThrow(/peers\[1].endpoint.*mix/)
    await expect(createNode({ peers: [{ ...a, bind: b.endpoint }] }, 1)).rejects.toThrow(
      /bind.*mix/,
    )
    expect(() => one.addPeer(b)).toThrow('mix')
    expect(() => two.addPeer(a)).toThrow('mix')
  })
})

describe('identity', () => {
  it.each([
    [undefined, 'URI:urn:rx-cluster:a%20b:7, DNS:x', [7]],
    [undefined, 'URI:urn:rx-cluster:a%20b:07, DNS:urn:rx-cluster:a%20b:7', []],
    [undefined, 'URI:"x\\u002c URI:urn:rx-cluster:a%20b:7"', []],
    ['Db-{ordinal}.org', 'DNS:DB-0.org, DNS:db-1.org.net, DNS:*.org, DNS:db-4.org', [1, 5]],
    [{ 'a.org': 3 }, 'DNS:a.org, DNS:constructor', [3]],
    [() => -1, 'DNS:a.org', 'for which tls.identity returned -1 instead of a pid'],
  ])('%s maps %s to %j', (identity, names, pids) => {
    expect(identifier('a b', identity)(namesOf(names))).toEqual(pids)
  })

  it('can be a SPIFFE id from an intermediate CA', async () => {
    const issuer = await ca.issue('URI:spiffe://x', { extra: ['basicConstraints=CA:TRUE'] })
    const nodes = [1, 2].map(async (pid) => {
      const files = await ca.issue(`URI:spiffe://x/n/${pid}`, { issuer, days: 2 })
      writeFileSync(files.certFile, readFileSync(issuer.certFile), { flag: 'a' })
      return open(pid, { tls: { ...files, identity: 'spiffe://x/n/{pid}' } })
    })
    await connect(...(await Promise.all(nodes)))
    const { expiresAtMs, caExpiresAtMs } = (await nodes[0]!).stats().certificate!
    expect([expiresAtMs, caExpiresAtMs].map((ms) => Math.round((ms - Date.now()) / 864e5))).toEqual(
      [2, 1],
    )
  })

  it("gives a node with another pid's certificate no session and no members", async () => {
    const admit = vi.fn(() => 'add' as const)
    const one = await open(1, { tls, admit })
    const two = await open(2, { transport: await ca.transport(3) })
    await expect(firstValueFrom(two.askMembers(peerOf(one)))).rejects.toThrow('as another pid')
    expect(admit).not.toHaveBeenCalled()
    await expect(firstValueFrom(one.askMembers(peerOf(two)))).rejects.toThrow('not of node 2')
    one.addPeer(peerOf(two))
    two.addPeer(peerOf(one))
    await reasonOf(one, 2).toContain('of node 3, not of node 2')
    await reasonOf(two, 1).toContain('as another pid')
  })

  it('is checked for each pid that joins a shared connection', async () => {
    const transport = { ...(await ca.transport(3)), traits: undefined }
    const options = { transport, insecure: true }
    const [one, two, three] = [await open(1), await open(2, options), await open(3, options)]
    await connect(one, three)
    one.addPeer(peerOf(two))
    two.addPeer(peerOf(one))
    await reasonOf(two, 1).toContain('as another pid')
    expect(three.links.value.get(1)?.state).toBe('up')
  })
})

it.each([undefined, () => 'add' as const])(
  'disconnects a removed peer, with admit %s',
  async (admit) => {
    const [one, two] = [await open(1, { tls, admit }), await open(2)]
    await connect(one, two)
    one.removePeer(2)
    await reasonOf(two, 1).toContain('refused the connection because this node')
    await connect(one, two)
  },
)

it('replaces certificates and their CA without losing an envelope', async () => {
  const files = {
    caFile: join(ca.folder, 'ca-{pid}.pem'),
    certFile: join(ca.folder, '{pid}.pem'),
    keyFile: join(ca.folder, '{pid}.key'),
  }
  const sources = [1, 2].map((pid) => credentialSourceOf({ pid, cluster: 'default' }, files, {}))
  const trust = (...all: (typeof ca)[]) => {
    const bundle = all.map((one) => readFileSync(one.tls.caFile, 'utf8')).join('')
    for (const { caFile } of sources) writeFileSync(caFile, bundle)
  }
  const install = (from: typeof ca, field: 'certFile' | 'keyFile') => {
    for (const source of sources) copyFileSync(from.filesOf(source.pid)[field], source[field])
  }
  trust(ca)
  install(ca, 'certFile')
  install(ca, 'keyFile')
  const warn = vi.fn()
  const start = async (pid: number) =>
    open(pid, { transport: await tlsTransport(sources[pid - 1]!, warn, { reloadMs: 10 }) })
  const [one, two, stale] = [await start(1), await start(2), await open(3)]
  await connect(one, two, stale)
  const received: unknown[] = []
  two.inbox.subscribe(({ msg }) => received.push(msg))
  const sending = interval(1).subscribe((msg) => one.outbox.next({ pid: 2, msg }))
  const downs = vi.fn()
  one.events
    .pipe(filter((event) => event.type === 'link' && event.state === 'down'))
    .subscribe(downs)
  const errors = () => [one, two].map((node) => node.stats().certificate?.reloadError)

  trust(ca, nextCa)
  install(nextCa, 'certFile')
  await expect.poll(errors, PATIENT).toEqual(Array(2).fill(expect.stringContaining('not match')))
  install(nextCa, 'keyFile')
  await expect.poll(errors, PATIENT).toEqual([undefined, undefined])
  expect(warn).toHaveBeenCalledTimes(2)
  expect(downs).not.toHaveBeenCalled()

  trust(nextCa)
  await reasonOf(one, 3).toContain('untrusted CA')
  await reasonOf(stale, 2).toContain('untrusted CA')
  sending.unsubscribe()
  const { sent } = one.stats()
  await firstValueFrom(one.deliver({ pid: 2, msg: sent }))
  expect(received).toEqual([...Array(sent + 1).keys()])
})

it('discovers peers by seeds and by DNS', async () => {
  const options = { tls, admit: () => 'add' as const }
  const [one, two, three] = [await open(1, options), await open(2, options), await open(3, options)]
  seeds(two, [peerOf(one).endpoint]).subscribe(two.peers)
  const resolver = { srv: async () => [], addresses: async () => ['127.0.0.1'] }
  const port = Number(new URL(peerOf(one).endpoint).port)
  dns('one.test', { port, pid: () => 1, resolver }).subscribe(three.peers)
  one.addPeer(peerOf(three))
  const states = () => [two, three].map(({ links }) => links.value.get(1)?.state)
  await expect.poll(states, PATIENT).toEqual(['up', 'up'])
})

it('carries channels, streams and the largest message', async () => {
  const [one, two] = [
    await open(1, { tls, hardened: true }),
    await open(2, { tls, hardened: true }),
  ]
  await connect(one, two)
  const msg = Buffer.alloc(2 ** 24 - 5, 'seven b')
  const arrived = firstValueFrom(two.channel('bulk').inbox)
  one.channel('bulk').outbox.next({ pid: 2, msg })
  const Count = defineStream({ name: 'count', request: t.number, value: t.number })
  serve(two, Count, (request) => Array(request.msg).keys()).subscribe()
  expect(await firstValueFrom(observe(one, 2, Count, 1_000).pipe(toArray()))).toHaveLength(1_000)
  expect(msg.equals((await arrived).msg as Uint8Array)).toBe(true)
})

it("opens a store's folders under the other scheme, whatever addresses its log has", async () => {
  for (const [round, scheme] of ['tcp', 'tls', 'tcp'].entries()) {
    const options = scheme === 'tls' ? { tls } : {}
    const nodes = [await open(1, options, scheme), await open(2, options, scheme)]
    await connect(...nodes)
    const [first, second] = nodes.map((node) =>
      openStore(node, {
        group: 'g',
        members: node.pid === 1 ? [1] : [1, 2],
        storage: fileStorage(join(ca.folder, `store-${node.pid}`)),
      }),
    )
    if (round === 0) await firstValueFrom(first!.replica.change({ add: [peerOf(nodes[1]!)] }))
    await firstValueFrom(first!.put(`round/${round}`, scheme))
    expect(await firstValueFrom(second!.get('round/0'))).toMatchObject({ value: 'tcp' })
    await Promise.all(nodes.map((node) => node.close()))
  }
})
