/**
 * The one file of `tools/bench/` that loads the library.
 *
 * `RX_CLUSTER_BENCH_BUILD` names the tree whose `dist` is measured; by default it is this one.
 */
import { createRequire } from 'node:module'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { join, resolve } from 'node:path'

const OWN_TREE = fileURLToPath(new URL('../../..', import.meta.url))
const DIST = join(resolve(process.env['RX_CLUSTER_BENCH_BUILD'] ?? OWN_TREE), 'dist')

/** The public entry point of the measured build. */
export const library = await import(pathToFileURL(join(DIST, 'index.js')))

/** Loads a package as the measured build does, or one of its files by a relative path. */
export const requireOfBuild = createRequire(join(DIST, 'index.js'))

/** The RxJS that the measured build itself loads: two copies in one process would cost memory. */
export const rxjs = requireOfBuild('rxjs')

/** Reads the metrics of a node every second, as text and by OpenTelemetry, if the build has any. */
export async function observe(node) {
  if (library.metricsText === undefined) return
  const { MeterProvider, PeriodicExportingMetricReader } =
    await import('@opentelemetry/sdk-metrics')
  const exporter = {
    export: (_, done) => done({ code: 0 }),
    forceFlush: async () => undefined,
    shutdown: async () => undefined,
  }
  const reader = new PeriodicExportingMetricReader({
    exporter,
    exportIntervalMillis: 1_000,
    exportTimeoutMillis: 1_000,
  })
  const { instrument } = await load('otel.js')
  const options = { meter: new MeterProvider({ readers: [reader] }).getMeter('bench'), peers: true }
  instrument(node, options)
  setInterval(() => library.metricsText(node, { peers: true }), 1_000).unref()
}

/** Loads `rx-cluster/testing`. */
export function loadTesting() {
  return load('testing.js')
}

/** Loads `rx-cluster/raft`. */
export function loadRaft() {
  return load('raft.js')
}

/** Loads `rx-cluster/nestjs` and `rx-cluster/socket.io`. */
export async function loadIntegrations() {
  return { ...(await load('nestjs.js')), ...(await load('socket.io.js')) }
}

/** Loads the function that makes a seeded source of random numbers. */
export async function loadSeededRandom() {
  return (await load('base/seeded-random.js')).seededRandom
}

/** Loads the class of the virtual clock. */
export async function loadVirtualClock() {
  return (await load('testing/simulation/time/virtual-clock.js')).VirtualClock
}

/** Returns a ZeroMQ transport. */
export async function openZmqTransport() {
  return (await load('transports/zmq/zmq-transport.js')).zmqTransport()
}

/** Returns the MessagePack codec. */
export async function openCodec(options) {
  const { messagePack } = await load('codec/message-pack.js')
  return messagePack(options)
}

/** Imports a file of the build. */
function load(file) {
  return import(pathToFileURL(join(DIST, file)))
}

/**
 * Returns the storage of a replica whose syncs take longer by `syncMs`, and `stall`, which lets none
 * of them end any more.
 */
export async function openSlowStorage(folder, syncMs) {
  const { crc32 } = await import('node:zlib')
  const { logStorage } = await load('storage/log-storage.js')
  const { nodeFiles } = await load('storage/node-files.js')
  const { systemEnvironment } = await load('ports/system.js')
  const files = nodeFiles(folder)
  let isStalled = false
  const endLater = (done, result) => {
    if (isStalled) return
    if (syncMs === 0) done(...result)
    else setTimeout(() => done(...result), syncMs)
  }
  const methodsOf = (object, names) =>
    Object.fromEntries(names.map((name) => [name, object[name].bind(object)]))
  const slowFile = (file) => ({
    ...methodsOf(file, ['size', 'read', 'write', 'truncate', 'close']),
    sync: (done) => file.sync((...result) => endLater(done, result)),
  })
  const slow = {
    ...methodsOf(files, ['lock', 'list', 'rename', 'remove', 'syncFolder', 'close']),
    open: (name, create, done) =>
      files.open(name, create, (error, file) => done(error, file && slowFile(file))),
  }
  const storage = logStorage(slow, systemEnvironment, crc32)
  return { storage, stall: () => void (isStalled = true) }
}
