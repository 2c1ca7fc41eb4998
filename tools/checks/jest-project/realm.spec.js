/** Joining, failing handshakes and the store under Jest. `site.json` has ports and certificates. */
const { randomBytes } = require('node:crypto')
const { mkdtempSync, writeFileSync } = require('node:fs')
const { readFile } = require('node:fs/promises')
const rx = require('rx-cluster')
const { fileStorage, openReplica, openStore } = require('rx-cluster/raft')
const { filter, firstValueFrom, map, merge, switchMap } = require('rxjs')
const { port, certificates, natsUrl } = require('./site.json')

const newSecret = () => `rxcs1_${randomBytes(32).toString('base64url')}`
const peersOf = (scheme, pids) => pids.map((pid) => ({ pid, endpoint: `${scheme}://127.0.0.1:${port + pid}` }))
const nodes = []
const keep = async (opening) => nodes[nodes.push(await opening) - 1]
const open = (config, pid, options) => keep(rx.createNode({ cluster: 'shop', ...config }, pid, options))
afterEach(() => Promise.all(nodes.splice(0).map((node) => node.close())))

it("gets errors of Node.js that are not this realm's", async () => {
  expect(await readFile('missing').catch((error) => error instanceof Error)).toBe(false)
})

it.each([
  ['plain ZeroMQ', {}],
  ['hardened ZeroMQ', { clusterSecret: newSecret(), hardened: true }],
  ['TLS', { clusterSecret: newSecret(), scheme: 'tls' }],
])('joins on the next port over %s', async (_, options) => {
  const join = () => keep(rx.joinCluster({ cluster: 'shop', host: '127.0.0.1', port, portCount: 4, ...options }))
  const [first, second] = [await join(), await join()]
  expect([...second.peers.value.keys()]).toEqual([first.pid])
})

it.each([
  ['ZeroMQ', 'tcp', () => [{}, { clusterSecret: newSecret() }], /key|secret/],
  ['hardened ZeroMQ', 'tcp', () => [{}, { clusterSecret: newSecret(), hardened: true }], /key|secret/],
  ['TLS with the secret', 'tls', () => [{}, { clusterSecret: newSecret() }], /secret/],
  ['TLS with certificates', 'tls', (pid) => [{ tls: certificates[pid - 1] }, {}], /certificate/],
])('reports a failed handshake over %s', async (_, scheme, settingsOf, reason) => {
  for (const pid of [1, 2]) {
    const [config, options] = settingsOf(pid)
    await open({ peers: peersOf(scheme, [1, 2]), ...config }, pid, options)
  }
  const reasonsOf = (node) => node.links.pipe(map((links) => [...links.values()][0].reason ?? ''))
  await Promise.all(nodes.map((node) => firstValueFrom(reasonsOf(node).pipe(filter((text) => reason.test(text))))))
  expect(nodes.map((node) => rx.health(node).up)).toEqual([0, 0])
})

const withNats = natsUrl === undefined ? it.skip : it
withNats('reports a wrong password for NATS, and connects with the right one', async () => {
  const peers = [1, 2].map((pid) => ({ pid, endpoint: `nats://node-${pid}` }))
  const configWith = (password) => {
    writeFileSync(password, password, { mode: 0o600 })
    return { peers, nats: { servers: [natsUrl], user: 'shop', passwordFile: password } }
  }
  await expect(open(configWith('wrong'), 1)).rejects.toThrow(/password|credentials|authoriz/i)
  await Promise.all([1, 2].map((pid) => open(configWith('right'), pid)))
  await firstValueFrom(nodes[0].ready())
})

it('names a port that is taken', async () => {
  await open({ peers: peersOf('tcp', [1]) }, 1)
  await expect(open({ peers: peersOf('tls', [1]) }, 1, { clusterSecret: newSecret() })).rejects.toMatchObject({
    code: 'ADDRESS_IN_USE',
  })
})

it('replicates a store over sockets and files', async () => {
  const members = [1, 2, 3]
  const folders = members.map(() => mkdtempSync('store-'))
  for (const pid of members) await open({ peers: peersOf('tcp', members) }, pid)
  const openAt = (node, at) => openStore(node, { group: 'store', members, storage: fileStorage(folders[at]) })
  const stores = nodes.map(openAt)
  const value = { bytes: Buffer.from('ab'), at: structuredClone(new Date(5)), list: structuredClone([1]) }
  await firstValueFrom(stores[0].put('a', value))
  await firstValueFrom(stores[0].replica.snapshot())
  await stores[0].close()
  stores[0] = openAt(nodes[0], 0)
  for (const store of stores) {
    const read = (await firstValueFrom(store.get('a'))).value
    expect([[...read.bytes], read.at.getTime(), read.list]).toEqual([[97, 98], 5, [1]])
  }
  await Promise.all(stores.map((store) => store.close()))
})

it('saves a state machine whose Map was made by Node.js', async () => {
  const node = await open({ peers: peersOf('tcp', [1]) }, 1)
  const machine = { initial: () => structuredClone({ seen: new Map() }), apply: ({ seen }, key) => seen.set(key, 1).size }
  const replica = openReplica(node, { group: 'seen', members: [1], storage: fileStorage(mkdtempSync('seen-')), machine })
  await firstValueFrom(replica.propose('a'))
  await firstValueFrom(replica.snapshot())
  await replica.close()
})

it('reports the error of a folder, and passes on that of a handler', async () => {
  const node = await open({ peers: peersOf('tcp', [1]) }, 1)
  const saved = rx.durableState(node, 'site.json/state', 0).pipe(switchMap((state) => state.save(1)))
  const causeOf = (source) => firstValueFrom(source).catch(({ cause }) => cause.code)
  expect(await causeOf(saved)).toMatch(/^(EEXIST|ENOTDIR)$/)
  const Read = rx.defineRequest({ name: 'read', request: () => true, reply: () => true })
  const handled = rx.handle(node, Read, ({ msg }) => readFile(msg), { offer: true, failed: { next() {} } })
  for (const target of [1, rx.oneOf()]) {
    const call = merge(handled, rx.request(node, target, Read, 'missing'))
    expect(await causeOf(call)).toBe('ENOENT')
  }
})
