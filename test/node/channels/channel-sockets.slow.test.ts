/** A store beside an application on the same nodes, with sockets and files. */
import { readdirSync, statSync } from 'node:fs'
import { tempFolder } from '../../../tools/harness/temp-folder.js'
import { join } from 'node:path'
import { firstValueFrom as first, lastValueFrom, map, take, toArray } from 'rxjs'
import { afterEach, describe, expect, it } from 'vitest'
import {
  type ClusterNode,
  type Mailbox,
  boundedMergeMap,
  createNode,
  replyWith,
} from '../../../src/index.ts'
import { formatKey } from '../../../src/common/keys/key-text.ts'
import { generateKeyPair } from '../../../src/common/keys/x25519.ts'
import { connectStore, fileStorage, openStore } from '../../../src/raft.ts'
import { zmqTransport } from '../../../src/node/transports/zmq/zmq-transport.ts'
import { collect } from '../collect.ts'
import { until } from '../real.ts'

const cleanUps: (() => unknown)[] = []
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp()
})

/** Four nodes with keys, each with a transport of its own, as four processes have. */
async function cluster(settings = {}) {
  const opened = await Promise.all(
    [1, 2, 3, 4].map(async (pid) => {
      const pair = generateKeyPair()
      const publicKey = formatKey(pair.publicKey)
      const peers = [{ pid, endpoint: 'tcp://127.0.0.1:9', bind: 'tcp://127.0.0.1:0', publicKey }]
      const transport = zmqTransport()
      const options = { transport, secretKey: formatKey(pair.secretKey), closeTimeoutMs: 200 }
      const node = await createNode({ cluster: 'größe', peers, ...settings }, pid, options)
      cleanUps.push(() => node.close())
      return { node, peer: { pid, endpoint: await first(node.bound()), publicKey } }
    }),
  )
  for (const { node } of opened)
    node.peers.next(new Map(opened.map(({ peer }) => [peer.pid, peer])))
  return opened.map(({ node }) => node) as [ClusterNode, ClusterNode, ClusterNode, ClusterNode]
}

function storeOf(mailbox: Mailbox, group = 'neighbours') {
  const options = { group, members: [1, 2, 3] }
  const folder = tempFolder()
  const store =
    mailbox.pid === 4
      ? connectStore(mailbox, options)
      : openStore(mailbox, { ...options, storage: fileStorage(folder) })
  cleanUps.push(
    () => store.close(),
  )
  return store
}

async function expectWorking(stores: ReturnType<typeof storeOf>[]) {
  for (const [index, store] of stores.entries()) {
    await first(store.put('key', index))
    expect(await first(store.get('key'))).toMatchObject({ value: index })
  }
}

describe('a store beside an application', () => {
  it('shows a catch-all handler nothing', async () => {
    const nodes = await cluster()
    const seen = nodes.map((node) => collect(node.inbox))
    for (const node of nodes) node.inbox.pipe(replyWith(node, ({ msg }) => msg)).subscribe()
    const early = nodes.slice(1).map((node) => storeOf(node))
    await first(nodes[1].ready())
    await expectWorking([...early, storeOf(nodes[0])])
    // As a replica on a hand-made mailbox sends them, some time later.
    await first(nodes[0].deliver({ pid: 2, msg: { raft: 'neighbours', note: { type: 'check' } } }))
    expect(seen.flat()).toEqual([])
  })

  it('leaves early envelopes to a worker that pauses the node while it writes', async () => {
    const nodes = await cluster()
    const stores = nodes.map((node) => storeOf(node))
    const [one, two] = nodes
    for (let job = 0; job < 60; job++) two.outbox.next({ pid: 1, msg: { raft: 'neighbours', job } })
    await expectWorking(stores)
    const saved = one.inbox.pipe(
      boundedMergeMap(({ msg }) => stores[0]?.put('job', msg) ?? [], {
        bufSize: 5,
        overflow: { pause: one },
      }),
    )
    expect(await lastValueFrom(saved.pipe(take(60), toArray()))).toHaveLength(60)
  })

  it.each([[[1]], [[4]], [[1, 2, 3]]])('works with hand-made mailboxes at %j', async (pids) => {
    const handMade = (node: ClusterNode): Mailbox => {
      const { pid, inbox, outbox, peers, links, closed } = node
      return {
        pid,
        inbox: inbox.pipe(map((one) => one)),
        outbox,
        peers,
        links,
        closed,
        deliver: (one) => node.deliver(one),
      }
    }
    const nodes = await cluster()
    await expectWorking(
      nodes.map((node) => storeOf(pids.includes(node.pid) ? handMade(node) : node)),
    )
  })

  it("does not count against a connection limit, as the application's channels do", async () => {
    const nodes = await cluster({ hardened: { maxConnectionsPerAddress: 3 } })
    await expectWorking(nodes.map((node) => storeOf(node)))
    await Promise.all(nodes.map((node) => first(node.ready())))
    nodes[1].channel('jobs')
    nodes[0].channel('jobs').outbox.next({ pid: 2, msg: 'one too many' })
    await until(nodes[1].events, (event) => JSON.stringify(event).includes('has reached the limit of 3 connections'))
  })

  it('leaves room for sixteen channels between hardened nodes', async () => {
    const nodes = await cluster({ hardened: true })
    await expectWorking(nodes.map((node) => storeOf(node)))
    const names = Array.from({ length: 16 }, (_, index) => `${index}`)
    for (const name of names) nodes[0].channel(name).outbox.next({ pid: 2, msg: name })
    const got = await Promise.all(names.map((name) => first(nodes[1].channel(name).inbox)))
    expect(got.map(({ msg }) => msg)).toEqual(names)
  })
})

it('node.close() resolves after its replicas have released their folders', async () => {
  const peers = [{ pid: 1, endpoint: 'inproc://released' }]
  const node = await createNode({ cluster: 'released', peers }, 1)
  const folder = tempFolder()
  const store = openStore(node, { group: 'released', members: [1], storage: fileStorage(folder) })
  await first(store.put('key', 1))
  const contents = () => readdirSync(folder).map((name) => [name, statSync(join(folder, name)).ino])
  await node.close()
  const atClose = contents()
  await store.close()
  expect(atClose).toEqual(contents())
})
