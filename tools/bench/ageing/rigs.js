// @ts-check
/** The clusters that the paths of `ageing` run on. All nodes share the process. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { firstValueFrom } from 'rxjs'
import { createNode, joinCluster } from '../../../dist/index.js'
import { generateClusterSecret } from '../../../dist/keys/cluster-secret.js'
import { connectStore, fileStorage, openStore } from '../../../dist/raft.js'
import { startNats } from '../../harness/nats.js'
import { freePortRange } from '../../harness/port-range.js'
import { freePorts } from '../../harness/ports.js'

/** @typedef {(count: number) => unknown} Operation gets its number, and may return a promise */
/** @typedef {'inproc' | 'tcp' | 'tls' | 'nats'} Scheme */

/** The default of `joinCluster`, and the range that the dashboard asks. */
const PORT_COUNT = 64

/** @type {string[]} */
const folders = []
process.on('exit', removeMemoryFolders)

/** Creates a folder, in memory where the system has a place for that: syncs would take hours. */
export function memoryFolder() {
  const folder = mkdtempSync(join(existsSync('/dev/shm') ? '/dev/shm' : tmpdir(), 'ageing-'))
  folders.push(folder)
  return folder
}

export function removeMemoryFolders() {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true, maxRetries: 9 })
}

/** Returns a config, and the options with which its nodes open. @param {number} count @param {Scheme} scheme */
export async function clusterOf(count, scheme) {
  const hasPorts = scheme === 'tcp' || scheme === 'tls'
  const peers = (await freePorts(count)).map((port, at) => ({
    pid: at + 1,
    endpoint: `${scheme}://${hasPorts ? `127.0.0.1:${port}` : `node-${at + 1}`}`,
  }))
  const nats = scheme === 'nats' ? { nats: { servers: [(await startNats()).url] } } : {}
  const secret = hasPorts ? { clusterSecret: generateClusterSecret() } : {}
  return { config: { peers, ...nats }, secret }
}

/** Opens connected nodes. @param {number} count @param {object} [limits] @param {Scheme} [scheme] */
export async function openNodes(count, limits = {}, scheme = 'inproc') {
  const { config, secret } = await clusterOf(count, scheme)
  const nodes = await Promise.all(config.peers.map(({ pid }) => createNode({ ...config, ...limits }, pid, secret)))
  await Promise.all(nodes.map((node) => firstValueFrom(node.ready())))
  return nodes
}

/** Founds a store, and returns its first member and a function that connects a client. @param {number} count @param {object} [limits] */
export async function openGroup(count, limits = {}) {
  const [client, ...members] = await openNodes(count + 1)
  const group = { group: 'store', members: members.map(({ pid }) => pid) }
  const [store] = members.map((node) => openStore(node, { ...group, ...limits, storage: fileStorage(memoryFolder()) }))
  await firstValueFrom(store.put('ready', true))
  return { store, connect: () => connectStore(client, group) }
}

/** Returns the first port of a range, and a function that joins an instance there. */
export async function instances() {
  const port = await freePortRange(PORT_COUNT)
  const options = { cluster: 'ageing', host: '127.0.0.1', port, portCount: PORT_COUNT }
  return { port, join: () => joinCluster(options) }
}

/**
 * Returns a function that starts something, and waits for the next value of a stream.
 *
 * @param {import('rxjs').Observable<unknown>} source
 * @returns {(start: () => unknown) => Promise<unknown>}
 */
export function roundTrips(source) {
  /** @type {((value: unknown) => void) | undefined} */
  let onValue
  source.subscribe((value) => onValue?.(value))
  return (start) =>
    new Promise((resolve) => {
      onValue = resolve
      start()
    })
}
