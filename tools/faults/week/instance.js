/** An application from the recipes. It makes its own load, and tells its parent of every operation. */
import 'reflect-metadata'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { Logger } from '@nestjs/common'
import { defineTopic, joinCluster, listen, publishOne } from 'rx-cluster'
import { ClusterClient, ClusterServer } from 'rx-cluster/nestjs'
import { connectStore } from 'rx-cluster/raft'
import { createAdapter } from 'rx-cluster/socket.io'
import { firstValueFrom, timeout } from 'rxjs'
import { Server } from 'socket.io'
import { z } from 'zod'
import { emit, serveCommands, settings } from '../../harness/child-commands.js'
import { openCache } from './cache.js'
import { awaitDevices, doOtherWork, followDevices, padSome, registerDevices, writeReading } from './peak.js'

/** @typedef {import('./ledger.js').Kind} Kind */

const KEYS = 40
const TIMEOUT_MS = 5_000
const CALL_TIMEOUT_MS = 15_000
/** The recipe for NATS lets a call outlast the change to another server. */
const NATS_GRACE_MS = 5_000
/** Longer than the stall, so that the client stays. */
const PING_TIMEOUT_MS = 120_000

/** The parent follows this process only from `start` on. @type {[string, unknown][] | undefined} */
let unreported = []
/** @param {string} signal @param {unknown} value */
const report = (signal, value) => void (unreported ? unreported.push([signal, value]) : emit(signal, value))

/** @param {string} level @returns {(text: string) => void} */
const logAs = (level) => (text) => report('log', `${level} ${text}`)
Logger.overrideLogger({ log: logAs('info'), warn: logAs('warn'), error: logAs('error') })

const node = await joinCluster(settings.join)
const cache = openCache(node, settings.database, settings.place)

if (settings.busy) await followDevices(node, (id) => report('heard', id))

const server = new ClusterServer({ node, service: settings.service })
server.addHandler(`${settings.service}.get`, (id) => sleep(2 + 18 * Math.random(), settings.busy ? padSome(id) : id))
server.addHandler(`${settings.service}.placed`, async (id) => report('heard', id), true)
await new Promise((resolve) => server.listen(resolve))
const client = new ClusterClient({ node, decoupled: true, graceMs: settings.join.nats && NATS_GRACE_MS })

const http = createServer()
const io = new Server(http, { adapter: createAdapter(node), pingTimeout: PING_TIMEOUT_MS })
io.on('connection', (socket) => {
  socket.data = settings.name
  socket.join('lobby')
})
await once(http.listen(settings.socketPath), 'listening')

const News = defineTopic({ name: 'news', value: z.string() })
await new Promise((ready) => listen(node, News, 'all', { ready }).subscribe(({ msg }) => report('heard', msg)))

const stock = connectStore(node, settings.store).view('stock/', { schema: z.number() })

/** @param {number} key @returns {Promise<{ key: number, value: number }>} */
async function increment(key) {
  const update = stock.update(`${key}`, (count = 0) => count + 1)
  const { value } = await firstValueFrom(update.pipe(timeout(TIMEOUT_MS)))
  return { key, value }
}

/** @type {Partial<Record<Kind, [perSecond: number, run: (id: string) => unknown]>>} */
const OPERATIONS = {
  event: [5, (id) => firstValueFrom(client.emit(`${settings.calls}.placed`, id), { defaultValue: null })],
  call: [5, (id) => firstValueFrom(client.send(`${settings.calls}.get`, id).pipe(timeout(CALL_TIMEOUT_MS)))],
  broadcast: [3, (id) => io.to('lobby').emit('news', id)],
  fetchSockets: [2, async () => (await io.in('lobby').fetchSockets()).map(({ data }) => data)],
  emitWithAck: [2, () => io.to('lobby').timeout(TIMEOUT_MS).emitWithAck('ask')],
  topic: [3, (id) => void publishOne(node, News, 'all', id)],
  update: [5, () => increment(Math.floor(Math.random() * KEYS))],
  write: [2, cache.write],
  ...(settings.busy && { reading: [2, (id) => writeReading(node, id)] }),
}

/** @type {Set<Promise<void>>} */
const pending = new Set()
/** @type {NodeJS.Timeout[]} */
const timers = []
let count = 0

/** @param {string} kind @param {(id: string) => unknown} run */
async function perform(kind, run) {
  const id = `${settings.name}/${++count}`
  report('begun', { id, kind, number: count, atMs: Date.now() })
  try {
    report('ended', { id, result: await run(id), endedMs: Date.now() })
  } catch (error) {
    report('ended', { id, error: String(error?.message ?? error), endedMs: Date.now() })
  }
}

function start() {
  for (const [signal, value] of unreported) emit(signal, value)
  unreported = undefined
  if (settings.busy) void doOtherWork()
  for (const [kind, [perSecond, run]] of Object.entries(OPERATIONS)) {
    const step = () => {
      const done = perform(kind, run).finally(() => pending.delete(done))
      pending.add(done)
    }
    timers.push(setInterval(step, 1_000 / perSecond))
  }
}

async function stop() {
  timers.forEach(clearInterval)
  await Promise.all(pending)
}

/** Updates every key once more, which shows whether its last update has lasted. */
async function updateAll() {
  for (let key = 0; key < KEYS; key++) await perform('update', () => increment(key))
}

process.once('SIGTERM', async () => {
  await stop()
  await Promise.all([io.close(), server.close(), client.close()])
  await node.close()
  // The parent needs every report, and they are sent in order.
  process.send({ signal: 'closed' }, () => process.exit())
})
const ofDevices = { registerDevices: () => registerDevices(node), awaitDevices: () => awaitDevices(node) }
serveCommands({ start, stop, updateAll, findStale: cache.findStale, ...ofDevices }, { pid: node.pid })
