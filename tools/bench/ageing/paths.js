/** The paths of `ageing`, with the default limits unless they set one. */
import { once } from 'node:events'
import { get } from 'node:http'
import { BehaviorSubject, filter, firstValueFrom as first, lastValueFrom, merge, of } from 'rxjs'
import { serveDashboard } from '../../../dist/dashboard.js'
import * as rx from '../../../dist/index.js'
import { freePort } from '../../harness/ports.js'
import { clusterOf, instances, memoryFolder, openGroup, openNodes, roundTrips } from './rigs.js'

/** @import { Operation, Scheme } from './rigs.js' */

/**
 * @typedef {object} Path
 * @property {number} measured operations per measurement
 * @property {number} ageing operations that pass every limit on the path once
 * @property {() => Promise<Operation>} start
 */

const TEXT = 'x'.repeat(100)
const WEEK_MS = 7 * 86_400_000
const isAnything = () => true
const Echo = rx.defineRequest({ name: 'echo', request: isAnything, reply: isAnything })
const Rows = rx.defineStream({ name: 'rows', request: isAnything, value: isAnything })
const News = rx.defineTopic({ name: 'news', value: isAnything })
const State = rx.defineTopic({ name: 'state', value: isAnything, retain: 1 })
const Online = rx.definePresence({ name: 'online', value: isAnything })

/** @type {(measured: number, ageing: number, start: Path['start']) => Path} */
const path = (measured, ageing, start) => ({ measured, ageing, start })

/** @param {rx.ClusterNode} node */
const serveEcho = (node) => rx.handle(node, Echo, ({ msg }) => msg, { offer: true }).subscribe()

/** @type {(limits: object, ...operators: import('rxjs').MonoTypeOperatorFunction<rx.Envelope>[]) => Path['start']} */
const envelopes = (limits, ...operators) => async () => {
  const [sender, receiver] = await openNodes(2, limits)
  const trip = roundTrips(receiver.inbox.pipe(...operators))
  return () => trip(() => sender.outbox.next({ pid: 2, msg: TEXT }))
}

/** @type {(targetOf: (count: number) => unknown, options?: object, scheme?: Scheme) => Path['start']} */
const requests = (targetOf, options, scheme) => async () => {
  const [caller, provider] = await openNodes(2, {}, scheme)
  serveEcho(provider)
  return (count) => first(rx.request(caller, targetOf(count), Echo, TEXT, options))
}

/** @type {(retain: number | undefined, subjectOf: (count: number) => number) => Path['start']} */
const messages = (retain, subjectOf) => async () => {
  const [publisher, listener] = await openNodes(2)
  const Topic = rx.defineTopic({ name: 'topic', value: isAnything, retain })
  const trip = roundTrips(rx.listen(listener, Topic, 'item.*'))
  await first(rx.synced(listener))
  return (count) => trip(() => rx.publishOne(publisher, Topic, `item.${subjectOf(count)}`, TEXT))
}

/** A peer starts, calls and closes. @type {(scheme: Scheme) => Path['start']} */
const restarts = (scheme) => async () => {
  const { config, secret } = await clusterOf(2, scheme)
  serveEcho(await rx.createNode(config, 1, secret))
  return async () => {
    const peer = await rx.createNode(config, 2, secret)
    await first(rx.request(peer, 1, Echo, TEXT))
    await peer.close()
  }
}

/** Runs `rx-cluster dashboard` in this process. @param {number} clusterPort @returns {Promise<string>} its address */
async function startDashboard(clusterPort) {
  const port = await freePort()
  process.argv.splice(2, Infinity, 'dashboard', `join:ageing@127.0.0.1:${clusterPort}`, '--port', `${port}`, '--json')
  return new Promise((resolve, reject) => {
    process.stdout.write = (line) => {
      const { type, url } = JSON.parse(line)
      if (type === 'ready') resolve(url)
      return true
    }
    import('../../../dist/cli/main.js').catch(reject)
  })
}

/** Opens the page's stream of events, reads the first one, and leaves. @param {string} url @param {number} pid */
async function visit(url, pid) {
  const request = get(`${url}events?node=${pid}`, { agent: false })
  const [response] = await once(request, 'response')
  if (response.statusCode !== 200) throw new Error(`the dashboard has answered ${response.statusCode}`)
  await once(response, 'data')
  request.destroy()
}

/** @type {Record<string, Path>} */
export const PATHS = {
  envelope: path(20_000, 100_000, envelopes({})),
  'envelope, dedupe(50,000)': path(20_000, 60_000, envelopes({}, rx.dedupe(50_000))),
  'envelope, recorder of 100,000': path(10_000, 100_000, envelopes({ recordEvents: 100_000 })),
  'request by pid': path(10_000, 500_000, requests(() => 2)),
  'request to oneOf': path(10_000, 50_000, requests(() => rx.oneOf())),
  'request with a new key': path(10_000, 50_000, requests((count) => rx.oneOf({ key: `${count}` }), { idempotent: true })),
  'request over ZeroMQ': path(5_000, 35_000, requests(() => rx.oneOf(), {}, 'tcp')),
  'request over TLS': path(5_000, 35_000, requests(() => rx.oneOf(), {}, 'tls')),
  'request over NATS': path(5_000, 35_000, requests(() => rx.oneOf(), {}, 'nats')),
  'request of a new name, and metrics': path(200, 1_000, async () => {
    const [caller, provider] = await openNodes(2)
    return async (count) => {
      const Call = rx.defineRequest({ name: `call-${count}`, request: isAnything, reply: isAnything })
      const handler = rx.handle(provider, Call, () => 1).subscribe()
      await first(rx.request(caller, 2, Call, 1))
      handler.unsubscribe()
      if (count % 20 === 0) rx.metricsText(caller)
    }
  }),
  'stream opened and closed': path(5_000, 30_000, async () => {
    const [caller, provider] = await openNodes(2)
    rx.serve(provider, Rows, ({ msg }) => (msg ? of(1, 2, 3) : new BehaviorSubject(1))).subscribe()
    return (count) => {
      const ends = count % 2 === 0
      return (ends ? lastValueFrom : first)(rx.observe(caller, rx.oneOf(), Rows, ends))
    }
  }),
  'topic, new subjects': path(5_000, 40_000, messages(undefined, (count) => count)),
  'topic, listener comes and goes': path(3_000, 20_000, async () => {
    const [publisher, listener] = await openNodes(2)
    return (count) => {
      const ready = () => rx.publishOne(publisher, News, `job.${count}`, 1)
      return first(rx.listen(listener, News, `job.${count}`, { ready }))
    }
  }),
  'retained, new subjects': path(5_000, 50_000, messages(1, (count) => count)),
  'retained, one subject of 10,000': path(2_000, 20_000, messages(10_000, () => 1)),
  'retained, set and cleared': path(3_000, 40_000, async () => {
    const [publisher, listener] = await openNodes(2)
    const trip = roundTrips(rx.retainedMap(listener, State).pipe(filter(({ changes }) => changes.length > 0)))
    await first(rx.synced(listener))
    return async (count) => {
      await trip(() => rx.publishOne(publisher, State, `job.${count}`, TEXT))
      await trip(() => rx.clearRetained(publisher, State, `job.${count}`))
    }
  }),
  'retained, publisher restarts': path(100, 1_100, async () => {
    const { config } = await clusterOf(2, 'inproc')
    const state = rx.retainedMap(await rx.createNode(config, 1), State)
    const trip = roundTrips(state.pipe(filter(({ changes }) => changes.some(({ subject }) => subject === 'item.99'))))
    return async (count) => {
      const publisher = await rx.createNode(config, 2)
      await first(rx.synced(publisher))
      await trip(() => {
        for (let item = 0; item < 100; item++) rx.publishOne(publisher, State, `item.${item}`, count)
      })
      await publisher.close()
    }
  }),
  'presence, join and leave': path(3_000, 20_000, async () => {
    const [owner, watcher] = await openNodes(2)
    const trip = roundTrips(rx.presence(watcher, Online).pipe(filter(({ type }) => type === 'changes')))
    await first(rx.synced(watcher))
    return async (count) => {
      let entry
      await trip(() => (entry = of(TEXT).pipe(rx.track(owner, Online, `user-${count}`)).subscribe()))
      await trip(() => entry.unsubscribe())
    }
  }),
  durableState: path(1_000, 4_000, async () => {
    const [node] = await openNodes(1)
    const state = await new Promise((next) => rx.durableState(node, memoryFolder(), 0).subscribe(next))
    return (count) => first(state.save(count))
  }),
  'durableLog, window of 10,000': path(2_000, 20_000, async () => {
    const [node] = await openNodes(1)
    const log = await new Promise((next) => rx.durableLog(node, memoryFolder()).subscribe(next))
    await first(log.append(Array(10_000).fill(TEXT)))
    return () => lastValueFrom(merge(log.append([TEXT]), log.dropBefore(log.lastIndex - 9_999)))
  }),
  'store of 1, put of 100 bytes': path(3_000, 100_000, async () => {
    const { store } = await openGroup(1)
    return () => first(store.put('key', TEXT))
  }),
  'store of 3, put of 100 bytes': path(3_000, 50_000, async () => {
    const client = (await openGroup(3)).connect()
    return () => first(client.put('key', TEXT))
  }),
  'store of 3, put of 2 kB, watched': path(2_000, 35_000, async () => {
    const client = (await openGroup(3)).connect()
    client.watch('key/').subscribe()
    return (count) => first(client.put(`key/${count % 1_000}`, TEXT.repeat(20)))
  }),
  'store, sessions rewritten': path(3_000, 50_000, async () => {
    const { store } = await openGroup(1, { maxLeaseMs: WEEK_MS })
    return async (count) => {
      // Writes that are a second apart share no lease, and neither do those with different `ttlMs`.
      await first(store.put(`sessions/${count % 1_000}`, TEXT, { ttlMs: WEEK_MS - count }))
      // The clock entries of a later leader let that second pass for each write, without the wait.
      const clock = { type: 'time', leader: Number.MAX_SAFE_INTEGER, atMs: 1_000 * count }
      if (count % 10 === 0) await first(store.replica.upkeep(clock))
    }
  }),
  'store, watch opened and closed': path(1_000, 28_000, async () => {
    const client = (await openGroup(1)).connect()
    return async (count) => {
      await Promise.all([first(client.watch(`job/${count}/`)), first(client.put(`job/${count}/a`, 1))])
      await first(client.delete(`job/${count}/a`))
    }
  }),
  'store, withLock': path(1_000, 28_000, async () => {
    const client = (await openGroup(1)).connect()
    return (count) => client.withLock(`lock/${count}`, async () => 1)
  }),
  'store, handle opened and closed': path(1_000, 28_000, async () => {
    const { connect } = await openGroup(1)
    return async () => {
      const client = connect()
      await first(client.put('key', 1))
      await client.close()
    }
  }),
  'peer with a new pid comes and goes': path(200, 4_200, async () => {
    const peerOf = (pid) => ({ pid, endpoint: `inproc://node-${pid}` })
    const node = await rx.createNode({ peers: [peerOf(1)] }, 1)
    serveEcho(node)
    return async (count) => {
      const peer = peerOf(count + 2)
      const visitor = await rx.createNode({ peers: [peerOf(1), peer] }, peer.pid)
      node.addPeer(peer)
      await first(rx.request(visitor, rx.oneOf(), Echo, TEXT))
      await visitor.close()
      node.removePeer(peer.pid)
    }
  }),
  'peer restarts over ZeroMQ': path(100, 500, restarts('tcp')),
  'peer restarts over TLS': path(100, 500, restarts('tls')),
  'peer restarts over NATS': path(100, 500, restarts('nats')),
  'instance joins and closes': path(100, 500, async () => {
    const { join } = await instances()
    serveEcho(await join())
    return async () => {
      const instance = await join()
      await first(rx.request(instance, rx.oneOf(), Echo, TEXT))
      await instance.close()
    }
  }),
  'dashboard, browser comes and goes': path(1_000, 10_000, async () => {
    const { port, join } = await instances()
    const [caller, provider] = [await join(), await join()]
    for (const node of [caller, provider]) serveDashboard(node, { payloads: true }).subscribe()
    serveEcho(provider)
    const url = await startDashboard(port)
    return () => Promise.all([first(rx.request(caller, provider.pid, Echo, TEXT)), visit(url, provider.pid)])
  }),
  'dashboard, instance comes and goes': path(100, 500, async () => {
    const { port, join } = await instances()
    serveDashboard(await join()).subscribe()
    const url = await startDashboard(port)
    return async () => {
      const instance = await join()
      serveDashboard(instance).subscribe()
      await visit(url, instance.pid)
      await instance.close()
    }
  }),
  'NestJS, call and event': path(5_000, 30_000, async () => {
    const { Controller } = await import('@nestjs/common')
    const { NestFactory } = await import('@nestjs/core')
    const { EventPattern, MessagePattern } = await import('@nestjs/microservices')
    const { ClusterClient, ClusterServer } = await import('../../../dist/nestjs.js')
    const [caller, provider] = await openNodes(2)
    class Handlers {
      echo(value) {
        return value
      }
      event() {}
    }
    Controller()(Handlers)
    for (const [name, pattern] of Object.entries({ echo: MessagePattern, event: EventPattern })) {
      pattern(name)(Handlers.prototype, name, Object.getOwnPropertyDescriptor(Handlers.prototype, name))
    }
    const strategy = new ClusterServer({ node: provider, service: 'echo' })
    // oxlint-disable-next-line typescript/no-extraneous-class -- Nest identifies a module by a class
    const app = await NestFactory.createMicroservice({ module: class App {}, controllers: [Handlers] }, { strategy, logger: false })
    await app.listen()
    const client = new ClusterClient({ node: caller, service: 'echo' })
    return () => lastValueFrom(merge(client.emit('event', TEXT), client.send('echo', TEXT)))
  }),
}
