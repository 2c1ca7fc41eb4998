/**
 * Three hosts on a bridge lose packets, addresses and each other. Unlike a killed process on
 * loopback, a lost host closes no socket.
 */
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { generateClusterSecret } from '../../../dist/keys/cluster-secret.js'
import { nodeCertificates } from '../../harness/certificates.js'
import { authorization, natsAbsence, startNats } from '../../harness/nats.js'
import { audit } from './audit.js'
import { Network, networkAbsence } from './network.js'
import { withHarness } from '../common/run-harness.js'
import { withDirectory } from '../../harness/temp-folder.js'

const PIDS = [1, 2, 3]
const TRANSPORTS = ['plain', 'hardened', 'tls', 'tls-secret', 'nats']
const KINDS = ['drop', 'one-way', 'loss', 'address', 'replace']
/** Long enough for every link to go down. */
const FAULT_MS = { drop: 13_000, 'one-way': 21_000, loss: 10_000, address: 0 }
const POLL_MS = 50
/** The times of docs/protocols/node.md, in milliseconds, with a second for a busy machine. */
const LIMITS = { unresponsive: [0, 7_000], down: [8_500, 11_000], reached: [0, 2_000] }
/** A link with 2 % loss makes progress. A deaf host sends heartbeats until it gives up itself. */
const DOWN_LIMITS = { loss: [0, 0], 'one-way': [8_500, 21_000] }

export const about = 'envelopes, calls and writes while three hosts lose packets and addresses'

export const options = {
  transport: {
    default: 'all',
    choices: ['all', ...TRANSPORTS],
    about: 'plain and hardened are ZeroMQ',
  },
  fault: { default: 'all', choices: ['all', ...KINDS], about: 'what happens to a host' },
  times: {
    default: 'check',
    choices: ['check', 'report'],
    about: 'whether a late link fails the run',
  },
}

export const variants = [{}]

export const absence = () => networkAbsence() ?? natsAbsence()

/** @typedef {{ unresponsive?: number[], down?: number[], reached?: number[], recovered: number[] }} Times */

const nowMs = () => Number(process.hrtime.bigint()) / 1e6

/** @param {{ transport: string, fault: string, times: string }} settings */
export async function run({ transport, fault, times }) {
  const startMs = nowMs()
  const kinds = fault === 'all' ? KINDS : [fault]
  const totals = {}
  const [problems, rows] = [[], []]
  for (const one of transport === 'all' ? TRANSPORTS : [transport]) {
    const { problems: found, ...counts } = await withCluster(one, async (cluster) => {
      for (const [index, kind] of kinds.entries()) {
        const measured = await inject(cluster, kind, PIDS[index % PIDS.length])
        console.error(`  ${one.padEnd(8)}  ${kind.padEnd(7)}  ${describe(measured)}`)
        rows.push({ transport: one, fault: kind, ...measured })
        if (times === 'check')
          problems.push(...lateOf(kind, measured).map((text) => `${one}, ${kind}: ${text}`))
      }
      return cluster.finish()
    })
    problems.push(...found.map((text) => `${one}: ${text}`))
    for (const [name, count] of Object.entries(counts)) totals[name] = (totals[name] ?? 0) + count
  }
  const seconds = Math.round((nowMs() - startMs) / 1_000)
  return { ok: problems.length === 0, ...totals, seconds, timesMs: rows, problems }
}

/**
 * @param {Cluster} cluster
 * @param {string} kind
 * @param {number} pid of the host that suffers
 * @returns {Promise<Times>} one time per link; `recovered` counts from the end of the fault
 */
async function inject(cluster, kind, pid) {
  const { network, hosts } = cluster
  await sleep(1_000)
  if (kind === 'drop') network.isolate(hosts.get(pid))
  else if (kind === 'one-way') network.filter(hosts.get(pid), 'drop')
  else if (kind === 'address') network.move(hosts.get(pid))
  else if (kind === 'replace') network.unplug(hosts.get(pid))
  else for (const host of hosts.values()) network.filter(host, 'numgen random mod 100 < 2 drop')
  const sinceMs = nowMs()
  if (kind === 'replace') await cluster.replace(pid)
  else await sleep(FAULT_MS[kind])
  network.repair()
  const recovered = [await cluster.recover()]
  const links = await cluster.linksOf(pid, sinceMs)
  const first = (events, what, afterMs = 0) =>
    events.find((event) => event.what === what && event.atMs >= afterMs)?.atMs ?? Infinity
  const timesOf = (what) => links.map((events) => Math.round(first(events, what) - sinceMs))
  if (kind === 'loss') return { down: timesOf('down').filter(Number.isFinite), recovered }
  if (kind !== 'replace')
    return { unresponsive: timesOf('unresponsive'), down: timesOf('down'), recovered }
  const reached = links
    .filter(([event]) => event?.pid === pid)
    .map((events) => [first(events, 'peer-restarted'), events])
    .map(([contactMs, events]) => Math.round(first(events, 'up', contactMs - 1) - contactMs))
  return { reached, recovered }
}

/** @param {Times} times */
function describe(times) {
  const seconds = (ms) => (ms / 1_000).toFixed(1)
  const rangeOf = (all) =>
    [...new Set([Math.min(...all), Math.max(...all)].map(seconds))].join(' to ')
  return Object.entries(times)
    .map(([what, all]) => (all.length === 0 ? `never ${what}` : `${what} after ${rangeOf(all)} s`))
    .join(', ')
}

/** @param {string} kind @param {Times} times @returns {string[]} */
function lateOf(kind, times) {
  const limits = { ...LIMITS, down: DOWN_LIMITS[kind] ?? LIMITS.down }
  return Object.entries(limits).flatMap(([what, [min, max]]) =>
    (times[what] ?? [])
      .filter((ms) => !(ms >= min && ms <= max))
      .map((ms) => `a link was ${what} after ${ms} ms`),
  )
}

/** @template T @param {string} transport @param {(cluster: Cluster) => Promise<T>} work */
function withCluster(transport, work) {
  return withDirectory(async (directory) => {
    const network = new Network(directory)
    const hosts = new Map(PIDS.map((pid) => [pid, network.add(`host-${pid}`)]))
    let server
    try {
      if (transport === 'nats') server = await startServer(network)
      const setup = await setupOf(transport, directory, server)
      return await withHarness(240, async (harness) => {
        const cluster = new Cluster(harness, network, hosts, { ...setup, directory })
        await Promise.all(PIDS.map((pid) => cluster.start(pid)))
        await cluster.recover()
        return work(cluster)
      })
    } finally {
      server?.close()
      network.close()
    }
  })
}

/** @param {Network} network */
function startServer(network) {
  const password = (process.env.RX_CLUSTER_NATS_PASSWORD = randomUUID())
  const users = Object.fromEntries(PIDS.map((pid) => [`node-${pid}`, [pid]]))
  const { hub } = network
  return startNats(authorization('faults', users, password), {
    host: hub.address,
    through: network.through(hub),
  })
}

/** @param {string} transport @param {string} directory @param {{ url: string }} [server] */
async function setupOf(transport, directory, server) {
  const scheme = transport.startsWith('tls') ? 'tls' : 'tcp'
  const peers = PIDS.map((pid) =>
    server === undefined
      ? { pid, endpoint: `${scheme}://host-${pid}:7000`, bind: `${scheme}://0.0.0.0:7000` }
      : { pid, endpoint: `nats://host-${pid}` },
  )
  const config = { cluster: 'faults', peers }
  if (server !== undefined) {
    return {
      config: { ...config, insecure: true, nats: { servers: [server.url], user: 'node-{pid}' } },
    }
  }
  if (transport === 'tls')
    return { config, options: { tls: await nodeCertificates(directory, 'faults', PIDS) } }
  return {
    config: { ...config, hardened: transport === 'hardened' },
    options: { clusterSecret: generateClusterSecret() },
  }
}

/** The processes on the hosts. */
class Cluster {
  #harness
  #setup
  #children = new Map()
  /** Those of vanished hosts. @type {import('./audit.js').Journal[]} */
  #journals = []

  constructor(harness, network, hosts, setup) {
    this.#harness = harness
    /** @type {Network} */
    this.network = network
    /** @type {Map<number, import('./network.js').Host>} */
    this.hosts = hosts
    this.#setup = setup
  }

  /** @param {number} pid */
  async start(pid) {
    const { directory, ...setup } = this.#setup
    const name = `${pid}.${this.#journals.length}`
    const settings = { ...setup, pid, name, folder: join(directory, `store-${pid}`) }
    const through = this.network.through(this.hosts.get(pid))
    const child = await this.#harness.start(
      `node ${name}`,
      'hosts/node.js',
      settings,
      undefined,
      through,
    )
    this.#children.set(pid, child)
    await child.ask('run')
  }

  /** Moves the disk of an unplugged host to a new one. @param {number} pid */
  async replace(pid) {
    const child = this.#children.get(pid)
    await sleep(500)
    this.#journals.push(await child.ask('journal'))
    await child.kill()
    this.hosts.set(pid, this.network.add(`host-${pid}`))
    await this.start(pid)
  }

  /** @returns {Promise<number>} the time until new envelopes, calls and writes work everywhere */
  async recover() {
    const sinceMs = nowMs()
    while ((await this.#ask('broken', { sinceMs })).flat().length > 0) await sleep(POLL_MS)
    return Math.round(nowMs() - sinceMs)
  }

  /** @param {number} pid @param {number} sinceMs @returns the events of each link to or from it */
  async linksOf(pid, sinceMs) {
    const eventsOf = async (from, to) =>
      (await this.#children.get(from).ask('events', { sinceMs })).filter(
        (event) => event.pid === to,
      )
    const others = PIDS.filter((other) => other !== pid)
    return Promise.all(others.flatMap((other) => [eventsOf(other, pid), eventsOf(pid, other)]))
  }

  async finish() {
    await this.#ask('stop')
    const journals = [...this.#journals, ...(await this.#ask('journal'))]
    const stored = await this.#children.get(1).ask('stored')
    await Promise.all([...this.#children.values()].map((child) => child.close()))
    return audit(journals, stored)
  }

  #ask(command, details) {
    return Promise.all([...this.#children.values()].map((child) => child.ask(command, details)))
  }
}
