/** Opens and closes each kind of handle and subscription on a living node, and prints those that leave something. */
import { Session } from 'node:inspector/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { Logger } from '@nestjs/common'
import * as t from 'io-ts'
import { NEVER, firstValueFrom as first, of, startWith } from 'rxjs'
import { Program } from '../../tools/harness/program.js'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { serveDashboard } from '../../dist/dashboard.js'
import { fixed, seeds, steady, union } from '../../dist/discovery.js'
import * as rx from '../../dist/index.js'
import { ClusterClient, ClusterServer } from '../../dist/nestjs.js'
import { instrument } from '../../dist/otel.js'
import { connectStore, fileStorage, openReplica, openStore, whileLeader } from '../../dist/raft.js'

// Nest would log the stall of each count into the result.
Logger.overrideLogger(false)

const ROUNDS = 1_000
/** Far less than one per round. Idle connections and timers come and go meanwhile. */
const SLACK = ROUNDS / 2

// The store's member has a process of its own, because its log and its history rightly grow.
const folder = tempFolder()
const config = { peers: [1, 2, 3].map((pid) => ({ pid, endpoint: `ipc://${folder}/${pid}` })) }
const GROUP = { group: 'remote', members: [3] }
const entry = (name) => JSON.stringify(new URL(`../../dist/${name}.js`, import.meta.url))
void new Program([process.execPath, '--input-type=module', '-e', `
  const { createNode } = await import(${entry('index')})
  const { fileStorage, openStore } = await import(${entry('raft')})
  const node = await createNode(${JSON.stringify(config)}, 3)
  openStore(node, { ...${JSON.stringify(GROUP)}, storage: fileStorage(${JSON.stringify(`${folder}/remote`)}) })`,
])
const [node, peer] = await Promise.all([1, 2].map((pid) => rx.createNode(config, pid)))

const Echo = rx.defineRequest({ name: 'echo', request: t.number, reply: t.number })
const Own = rx.defineRequest({ name: 'own', request: t.number, reply: t.number })
const Rows = rx.defineStream({ name: 'rows', request: t.number, value: t.number })
const OwnRows = rx.defineStream({ name: 'own-rows', request: t.number, value: t.number })
const News = rx.defineTopic({ name: 'news', value: t.number })
const State = rx.defineTopic({ name: 'state', value: t.number, retain: 1 })
const Online = rx.definePresence({ name: 'online', value: t.number })
const endless = () => NEVER.pipe(startWith(1))
rx.handle(peer, Echo, ({ msg }) => msg, { offer: true }).subscribe()
rx.serve(peer, Rows, endless).subscribe()
rx.retainedMap(peer, State).subscribe()
rx.publishOne(peer, State, 'a', 1)
rx.presence(peer, Online).subscribe()
peer.inbox.subscribe()

const machine = { initial: () => ({}), apply: () => 1 }
const local = (group) => ({ group, members: [1], storage: fileStorage(`${folder}/${group}`) })
const client = connectStore(node, GROUP)
const store = openStore(node, local('store'))
const replica = openReplica(node, { ...local('replica'), machine })
await Promise.all([first(client.put('a', 1)), first(store.put('a', 1)), first(replica.propose(1))])

/** Subscribes, and leaves in a later turn. */
const visit = (source) => async (count) => {
  const subscription = source(count).subscribe()
  await new Promise(setImmediate)
  subscription.unsubscribe()
}
const once = (source) => (count) => first(source(count))

const KINDS = {
  ...Object.fromEntries(['inbox', 'peers', 'links', 'events', 'deadLetters', 'closing', 'closed'].map((name) => [`node.${name}`, visit(() => node[name])])),
  'a source of the outbox': () => NEVER.subscribe(node.outbox).unsubscribe(),
  'a source of peers': visit(() => union(fixed([]), fixed([])).pipe(steady())),
  // The seed is in the other process, because a listener remembers its last 4,096 connections.
  seeds: visit(() => seeds(node, [config.peers[2]])),
  ready: once(() => node.ready()),
  bound: once(() => node.bound()),
  pause: () => node.pause().unsubscribe(),
  // The same each time: a node remembers a removed pid to keep it out, and caches 4,096 endpoints.
  'a peer': () => (node.addPeer({ pid: 9, endpoint: `ipc://${folder}/none` }), node.removePeer(9)),
  deliver: once((msg) => node.deliver({ pid: 2, msg })),
  'the inbox of a channel': visit(() => node.channel('side').inbox),
  withSelf: visit(() => rx.withSelf(node).inbox),
  'a request of withSelf': once((count) => rx.request(rx.withSelf(node), 2, Echo, count)),
  typed: visit(() => rx.typed(node, t.number).inbox),
  heartbeat: visit(() => rx.heartbeat(1_000, () => 'beat').pipe(rx.broadcast())),
  detectFailures: visit(() => node.inbox.pipe(rx.detectFailures())),
  'request by pid': once((count) => rx.request(node, 2, Echo, count)),
  'request with a key': once((count) => rx.request(node, rx.oneOf({ key: `${count}` }), Echo, count)),
  'request without a provider': visit((count) => rx.request(node, rx.oneOf(), Own, count)),
  handle: visit(() => rx.handle(node, Own, () => 1)),
  'handle with an offer': visit(() => rx.handle(node, Own, () => 1, { offer: true })),
  replyWith: visit(() => node.inbox.pipe(rx.replyWith(node, () => of(1)))),
  serve: visit(() => rx.serve(node, OwnRows, endless)),
  observe: once((count) => rx.observe(node, count % 2 === 0 ? 2 : rx.oneOf(), Rows, count)),
  iterate: async (count) => {
    for await (const _ of rx.iterate(node, rx.oneOf(), Rows, count)) break
  },
  providers: once(() => rx.providers(node, Echo)),
  synced: once(() => rx.synced(node)),
  listen: visit((count) => rx.listen(node, News, `job.${count}`)),
  'listen to a retained topic': visit((count) => rx.listen(node, State, `job.${count}`)),
  retainedMap: once((count) => rx.retainedMap(node, State, `job.${count}`)),
  publish: visit((count) => endless().pipe(rx.publish(node, News, `job.${count}`))),
  track: visit((count) => endless().pipe(rx.track(node, Online, `user-${count}`))),
  presence: once(() => rx.presence(node, Online)),
  presenceList: once(() => rx.presenceList(node, Online)),
  onOneNode: visit(() => rx.onOneNode(node, 'job', endless)),
  durableState: once(() => rx.durableState(node, `${folder}/state`, 0)),
  durableLog: once(() => rx.durableLog(node, `${folder}/log`)),
  logTo: () => rx.logTo(node, { debug() {}, info() {}, warn() {}, error() {} }).unsubscribe(),
  serveDashboard: visit(() => serveDashboard(node)),
  instrument: () => instrument(node).unsubscribe(),
  ClusterClient: async () => {
    const nest = new ClusterClient({ node, service: 'nest' })
    await visit(() => nest.send('ping', 1))(0)
    await nest.close()
  },
  ClusterServer: async () => {
    const server = new ClusterServer({ node, service: 'nest' })
    server.addHandler('ping', async () => 1)
    await new Promise((listens) => server.listen(listens))
    await server.close()
  },
  connectStore: async () => {
    const handle = connectStore(node, GROUP)
    await first(handle.get('a'))
    await handle.close()
  },
  'connectStore with a new group': (count) => connectStore(node, { ...GROUP, group: `${count}` }).close(),
  openStore: () => openStore(node, local('reopened-store')).close(),
  openReplica: () => openReplica(node, { ...local('reopened-replica'), machine }).close(),
  ...Object.fromEntries(['status', 'applied', 'events', 'peers'].map((name) => [`replica.${name}`, visit(() => replica[name])])),
  whileLeader: once(() => whileLeader(replica, endless)),
  ...Object.fromEntries(
    Object.entries({ client, member: store }).flatMap(([name, handle]) => [
      [`watch of a ${name}`, visit((count) => handle.watch(`job/${count}/`))],
      [`watchAll of a ${name}`, once((count) => handle.watchAll(`job/${count}/`))],
      [`watchMap of a ${name}'s view`, once((count) => handle.view(`job/${count}/`).watchMap())],
    ]),
  ),
  lease: once(() => client.lease(5_000)),
  lock: once((count) => client.lock(`${count}`, { ttlMs: 5_000 })),
  withLock: once((count) => client.withLock(`${count}`, endless)),
  singleton: once(() => client.singleton('job', endless)),
}

const inspector = new Session()
inspector.connect()

/** Counts the objects that are alive, and the entries of collections, which may be plain numbers. */
async function held() {
  const objectGroup = 'held'
  const { result } = await inspector.post('Runtime.evaluate', { expression: 'Object.prototype', objectGroup })
  const { objects } = await inspector.post('Runtime.queryObjects', { prototypeObjectId: result.objectId, objectGroup })
  const functionDeclaration = `function () {
    const { isMap, isSet } = process.getBuiltinModule('node:util').types
    return this.reduce((sum, one) => sum + 1 + (isMap(one) || isSet(one) ? one.size : 0), 0)
  }`
  const sum = await inspector.post('Runtime.callFunctionOn', { objectId: objects.objectId, functionDeclaration })
  await inspector.post('Runtime.releaseObjectGroup', { objectGroup })
  if (sum.exceptionDetails !== undefined) throw new Error(sum.result.description)
  return sum.result.value
}

let rounds = 0
async function repeat(kinds, times) {
  for (const [, round] of kinds) for (let left = times; left > 0; left--) await round(rounds++)
}

async function growthOf(kinds) {
  const before = await held()
  await repeat(kinds, ROUNDS)
  let growth = (await held()) - before
  // Peers confirm the last rounds, and requests that were left run to their end.
  for (let polls = 0; polls < 3 && growth >= SLACK; polls++) growth = (await sleep(2_000).then(held)) - before
  console.error(`${growth} more after ${kinds.map(([name]) => name).join(', ')}`)
  return growth
}

/**
 * Counting takes a second, so kinds are told apart only once something has stayed. A leak shows
 * again in its half, while what the first rounds of many kinds have set up does not.
 */
async function leaksOf(kinds) {
  const growth = await growthOf(kinds)
  if (growth < SLACK) return []
  if (kinds.length === 1) return [{ kind: kinds[0][0], growth }]
  const half = Math.ceil(kinds.length / 2)
  return [...(await leaksOf(kinds.slice(0, half))), ...(await leaksOf(kinds.slice(half)))]
}

const kinds = Object.entries(KINDS).filter(([name]) => new RegExp(process.argv[2] ?? '').test(name))
await repeat(kinds, 10)
const before = await held()
const kept = new Set(Array(ROUNDS).keys())
const planted = (await held()) - before
console.log(JSON.stringify({ kinds: kinds.length, planted, leaks: await leaksOf(kinds), rounds: kept.size }))
process.exit()
