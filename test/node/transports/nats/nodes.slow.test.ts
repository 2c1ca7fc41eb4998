/** Nodes on real NATS servers. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { type Socket, createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import * as t from 'io-ts'
import { Subject, firstValueFrom, of, toArray } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import * as rx from 'rx-cluster'
import { seeds } from 'rx-cluster/discovery'
import { generateClusterSecret } from '../../../../src/common/keys/cluster-secret.ts'
import { natsTransport } from '../../../../src/nats.ts'
import { systemEnvironment } from '../../../../src/common/runtime/system.ts'
import { leaseNats } from '../../../../src/node/transports/nats/shared-connections.ts'
import { testAuthority } from '../certificates.ts'
import {
  authorization,
  client,
  collect,
  configOf,
  deliver,
  eventually,
  failure,
  open,
  server,
  startNatsCluster,
  withNats,
} from './servers.ts'

const ca = await testAuthority([1])
const Count = rx.defineStream({ name: 'count', request: t.number, value: t.number })
const Double = rx.defineRequest({ name: 'double', request: t.number, reply: t.number })
const Online = rx.definePresence({ name: 'online', value: t.string })
const Direct = rx.defineTopic({ name: 'direct', value: t.number })
const Fanned = rx.defineTopic({ name: 'fanned', value: t.number, via: 'bus' })
const range = (length: number) => [...Array(length).keys()]
const messages = (envelopes: { msg: unknown }[]) => envelopes.map(({ msg }) => msg)

function users(pids: Record<string, number[]> = { u1: [1], u2: [2], u3: [3] }) {
  vi.stubEnv('RX_CLUSTER_NATS_PASSWORD', 'secret')
  onTestFinished(() => void vi.unstubAllEnvs())
  return authorization('orders', pids, 'secret')
}

withNats('nodes on NATS', () => {
  it('keep envelopes, channels, streams, services, presence and topics through a server restart', async () => {
    const nats = await server(users())
    const config = {
      ...configOf(nats.url, [1, 2, 3], { user: 'u{pid}' }),
      connect: 'lazy' as const,
    }
    const [one, two, watcher] = [
      await open(config, 1),
      await open(config, 2),
      await open(config, 3),
    ]
    const inboxes = [two, two.channel('bulk')].map(({ inbox }) => collect(inbox))
    rx.serve(two, Count, ({ msg }) => range(msg)).subscribe()
    rx.handle(two, Double, ({ msg }) => of(2 * msg), { offer: true }).subscribe()
    const status = new Subject<string>()
    status.pipe(rx.track(one, Online, 'ann')).subscribe()
    const present = collect(rx.presence(watcher, Online))
    const missed = new Subject<unknown>()
    const gaps = collect(missed)
    const heard = [
      collect(rx.listen(two, Direct)),
      collect(rx.listen(watcher, Fanned, 'é.*', { missed })),
    ]
    let sent = 0
    const send = () => {
      for (const end = sent + 500; sent < end; sent++) {
        for (const { outbox } of [one, one.channel('bulk')]) outbox.next({ pid: 2, msg: sent })
      }
    }
    const check = async (round: number) => {
      await eventually(() => expect(inboxes.map(messages)).toEqual([range(sent), range(sent)]))
      await eventually(() => expect(JSON.stringify(present)).toContain(`round ${round}`))
      await eventually(() => {
        for (const topic of [Direct, Fanned])
          of(round)
            .pipe(rx.publish(one, topic, () => 'é.x'))
            .subscribe()
        expect(heard.map((all) => all.at(-1))).toMatchObject(
          [0, 1].map(() => ({ pid: 1, msg: round })),
        )
      })
      expect((await firstValueFrom(rx.request(one, rx.oneOf(), Double, round))).msg).toBe(2 * round)
      expect(
        await firstValueFrom(rx.observe(one, rx.oneOf(), Count, 2_000).pipe(toArray())),
      ).toEqual(range(2_000))
    }
    send()
    status.next('round 1')
    await check(1)
    nats.stop()
    send()
    await sleep(20)
    await nats.kill()
    send()
    status.next('round 2')
    await nats.start()
    await check(2)
    expect(gaps).toContainEqual({ pid: rx.BROADCAST, reason: 'lost' })

    of(...range(1_000))
      .pipe(rx.publish(one, Fanned, () => 'é.last'))
      .subscribe()
    await one.close()
    await eventually(() => expect(messages(heard[1]!.slice(-1_000))).toEqual(range(1_000)))
    await eventually(() => expect(present.at(-1)).toMatchObject({ changes: [{ type: 'leave' }] }))
  })

  it('lose no envelope when one of three servers is killed', async () => {
    const all = await startNatsCluster()
    for (const each of all) onTestFinished(() => each.close())
    const urls = all.map(({ url }: { url: string }) => url)
    const connection = await client('', { servers: urls, noRandomize: true, reconnectTimeWait: 50 })
    const one = await open(configOf(urls[0]!), 1, { transport: natsTransport(connection) })
    const two = await open(configOf(urls[2]!), 2)
    const received = collect(two.inbox)
    await deliver(one, 2, 0)
    for (let n = 1; n < 2_000; n++) {
      one.outbox.next({ pid: 2, msg: n })
      if (n === 1_000) void all[0]!.kill()
      if (n % 100 === 0) await sleep(1)
    }
    await deliver(one, 2, 2_000)
    expect(messages(received)).toEqual(range(2_001))
  })

  it('name a lost server, fail pending requests, and turn expired envelopes into dead letters', async () => {
    const nats = await server()
    const [one, two] = [await open(configOf(nats.url), 1), await open(configOf(nats.url), 2)]
    const events = collect(one.events)
    two.inbox.subscribe()
    const pending = firstValueFrom(rx.request(one, { pid: 2, msg: 'unanswered' })).catch(
      (error) => error,
    )
    await deliver(one, 2, 'after it')
    await nats.kill()
    expect(await pending).toMatchObject({ code: 'PEER_DOWN' })
    await eventually(() =>
      expect(JSON.stringify(events)).toContain('no connection to the NATS server'),
    )
    one.outbox.next({ pid: 2, msg: 'late', ttlMs: 50 })
    expect(await firstValueFrom(one.deadLetters)).toMatchObject({ reason: 'expired' })
  })

  it('warn of a lost server while idle, and name it to a node that shares the connection', async () => {
    const nats = await server()
    const warn = vi.fn()
    const environment = { ...systemEnvironment, warn }
    await open(configOf(nats.url), 1, { connect: 'lazy', environment })
    await nats.kill()
    const reason = 'no connection to the NATS server'
    await eventually(() => expect(warn.mock.calls).toEqual([[expect.stringContaining(reason)]]))
    await expect(open(configOf(nats.url), 2)).rejects.toMatchObject(
      failure('TRANSPORT_UNAVAILABLE', reason),
    )
  })

  it('name the cause of a failed reconnection', async () => {
    const nats = await server()
    const warn = vi.fn()
    const one = await open(configOf(nats.url), 1, { environment: { ...systemEnvironment, warn } })
    const { certFile, keyFile } = ca.filesOf(1)
    await nats.kill()
    await nats.start(`tls { cert_file: "${certFile}", key_file: "${keyFile}" }`)
    const reason = expect.stringMatching(/no connection to the NATS server .*certificate/)
    await eventually(() => expect(one.links.value.get(2)?.reason).toEqual(reason))
    expect(warn).toHaveBeenCalledWith(reason)
  })

  it('leave no socket open when they close during an attempt to reconnect', async () => {
    const nats = await server()
    const { release } = await leaseNats({ servers: [nats.url] }, () => undefined)
    await nats.kill()
    const mute = createServer((socket) => socket.on('error', () => undefined).unref())
    onTestFinished(() => void mute.close())
    await once(mute.listen(Number(new URL(nats.url).port), '127.0.0.1'), 'listening')
    const socket = await new Promise<Socket>((resolve) => {
      const note = (message: unknown) => resolve((message as { socket: Socket }).socket)
      subscribe('net.client.socket', note)
      onTestFinished(() => void unsubscribe('net.client.socket', note))
    })
    release()
    await eventually(() => expect(socket.destroyed).toBe(true))
  })

  it('send nothing while 1,000 of them are idle, and wake again', async () => {
    const { url } = await server()
    const connection = await client(url)
    const options = { transport: natsTransport(connection), connect: 'lazy' as const, idleMs: 40 }
    const nodes = await Promise.all(
      range(1_000).map((pid) => rx.createNode(configOf(url, [pid, pid ^ 1]), pid, options)),
    )
    onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.close()))))
    const received = collect(nodes[1]!.inbox)
    await deliver(nodes[0]!, 1, 'first')
    await eventually(() =>
      expect([0, 1].map((pid) => nodes[pid]!.links.value.get(pid ^ 1)?.state)).toEqual([
        'idle',
        'idle',
      ]),
    )
    for (let trips = 0; trips < 3; trips++) await connection.flush()
    const before = connection.stats()
    await sleep(3_200)
    expect(connection.stats()).toEqual(before)
    await deliver(nodes[0]!, 1, 'second')
    expect(messages(received)).toEqual(['first', 'second'])
  })

  it('refuse a second process of one pid, without disturbing the first', async () => {
    const { url } = await server()
    const [one, two] = [await open(configOf(url), 1), await open(configOf(url), 2)]
    two.inbox.subscribe()
    await firstValueFrom(two.ready())
    await deliver(one, 2, 'before')
    const events = [one, two].map((node) => collect(node.events))
    const transport = natsTransport(await client(url))
    await expect(open(configOf(url), 1, { transport })).rejects.toMatchObject(
      failure('ADDRESS_IN_USE', 'nats://node-1.*a different pid'),
    )
    await deliver(one, 2, 'after')
    expect(events.flat().filter(({ type }) => type !== 'event-loop-lag')).toEqual([])
    await one.close()
    const reopened = await open(configOf(url), 1, { transport })
    await deliver(reopened, 2, 'reopened')
    const later = collect(reopened.events)
    await expect(open(configOf(url), 1, { transport })).rejects.toThrow('is in use')
    expect(later.map(({ type }) => type)).not.toContain('refused-by-peer')
  })

  it('bind and connect although a wildcard subscriber hides "no responders"', async () => {
    const { url } = await server()
    const monitor = await client(url)
    monitor.subscribe('>', { callback: () => undefined })
    await monitor.flush()
    const [one, two] = await Promise.all(
      [1, 2].map((pid) => open(configOf(url), pid, { connect: 'lazy' })),
    )
    const received = collect(two!.inbox)
    await deliver(one!, 2, 'hello')
    expect(messages(received)).toEqual(['hello'])
  })

  it('find each other through a seed', async () => {
    const { nats, cluster } = configOf((await server(users())).url, [], { user: 'u{pid}' })
    const nodes = await Promise.all(
      [1, 2].map((pid) =>
        open({ cluster, nats, endpoint: `nats://n.${pid}` }, pid, { admit: () => 'add' }),
      ),
    )
    for (const node of nodes) seeds(node, ['nats://n.1']).subscribe(node.peers)
    await Promise.all(nodes.map((node) => firstValueFrom(node.ready({ count: 1 }))))
    expect(nodes.map(({ peers }) => [...peers.value.keys()])).toEqual([[2], [1]])
  })

  it('name a permission that is withdrawn, and deliver when it is back', async () => {
    const nats = await server(users())
    const config = configOf(nats.url, [1, 2], { user: 'u{pid}' })
    const [one, two] = [await open(config, 1), await open(config, 2)]
    const [received, events] = [collect(two.inbox), collect(one.events)]
    await deliver(one, 2, 'before')
    await nats.reload(users({ u1: [9], u2: [2] }))
    one.outbox.next({ pid: 2, msg: 'waits' })
    await eventually(() => expect(JSON.stringify(events)).toContain('has no permission to'))
    await nats.reload(users())
    await eventually(() => expect(messages(received)).toEqual(['before', 'waits']))
  })

  it('name a subject that they may not publish to', async () => {
    const { url } = await server(users().replace('"rxc.orders.1.>"', '"other"'))
    await expect(open(configOf(url, [1], { user: 'u1' }), 1)).rejects.toMatchObject(
      failure('BIND_FAILED', 'no permission to publish to rxc.orders.1.1.'),
    )
  })

  it('name a small max_payload, a server without TLS, and a missing server', async () => {
    const nats = await server('max_payload: 4096')
    await expect(open(configOf(nats.url), 1)).rejects.toMatchObject(
      failure('BIND_FAILED', 'max_payload is 4096 bytes.*16384'),
    )
    await expect(open(configOf(nats.url.replace('nats', 'tls')), 1)).rejects.toMatchObject(
      failure('TRANSPORT_UNAVAILABLE', 'TLS'),
    )
    await nats.kill()
    await expect(open(configOf(nats.url), 1)).rejects.toMatchObject(
      failure('TRANSPORT_UNAVAILABLE', `${nats.url}.*refused`),
    )
  })

  it('refuse keys, and a connection to a remote server without TLS', async () => {
    const { url } = await server()
    const connection = await client(url)
    const clusterSecret = generateClusterSecret()
    await expect(open(configOf(url), 1, { clusterSecret })).rejects.toMatchObject({
      code: 'KEYS_CONFLICT',
    })
    // Only the reported name changes: the connection stays on loopback.
    connection.getServer = () => 'nats.invalid:4222'
    const transport = natsTransport(connection)
    await expect(
      open({ endpoint: 'inproc://a' }, 1, { transport, clusterSecret }),
    ).rejects.toMatchObject({ code: 'KEYS_CONFLICT' })
    await expect(open(configOf(url), 1, { transport })).rejects.toMatchObject({
      code: 'INSECURE_CONNECT',
    })
    await open(configOf(url), 1, { transport, insecure: true })
  })
})
