/** The three members of each store that the benchmark compares, with their disks. */
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../harness/ports.js'
import { join } from 'node:path'
import { leaderOf } from './etcd-client.js'
import { mkdirSync, writeFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { WorkerPool } from '../runner/worker-pool.js'
import { spawn } from 'node:child_process'
import { loopbackCertificate, nodeCertificates, readPems } from '../../harness/certificates.js'

const REPLICA = fileURLToPath(new URL('store-replica.js', import.meta.url))
const PIDS = [1, 2, 3]
/** The first node of the clients. Any others have the next pids. */
const CLIENT = 4

/** By contender: starts the members. Returns what a client connects to, and how to stop them. */
export const SERVERS = {
  'rx-cluster': (folder, pool, { isFaulty, tls, clientNodes }) =>
    startReplicas(folder, pool, isFaulty ? 0 : undefined, tls, clientNodes),
  'rx-cluster, slow disk': (folder, pool, { syncMs }) => startReplicas(folder, pool, syncMs),

  etcd: async (folder, _pool, settings) => {
    const files = settings.tls ? await loopbackCertificate(folder) : undefined
    const tls = files && readPems(files)
    const tlsFlags = (files ? ['', 'peer-'] : []).flatMap((side) => [
      `--${side}cert-file=${files.certFile}`,
      `--${side}key-file=${files.keyFile}`,
      `--${side}trusted-ca-file=${files.caFile}`,
      `--${side}client-cert-auth`,
    ])
    const ports = await freePorts(2 * PIDS.length)
    const urlOf = (port) => `${tls ? 'https' : 'http'}://127.0.0.1:${port}`
    const cluster = PIDS.map((pid) => `${pid}=${urlOf(ports[pid + 2])}`).join(',')
    const servers = PIDS.map((pid) =>
      startServer('etcd', [
        ...[`--name=${pid}`, `--data-dir=${join(folder, `etcd-${pid}`)}`, '--log-level=error'],
        ...[`--listen-client-urls=${urlOf(ports[pid - 1])}`],
        ...[`--advertise-client-urls=${urlOf(ports[pid - 1])}`],
        ...[`--listen-peer-urls=${urlOf(ports[pid + 2])}`],
        ...[`--initial-advertise-peer-urls=${urlOf(ports[pid + 2])}`],
        `--initial-cluster=${cluster}`,
        ...tlsFlags,
      ]),
    )
    const urls = ports.slice(0, PIDS.length).map(urlOf)
    await leaderOf(urls, tls)
    return {
      kind: 'etcd',
      urls,
      tls,
      stop: () => servers.forEach((server) => server.kill('SIGKILL')),
    }
  },

  'nats.js': async (folder) => {
    const ports = await freePorts(2 * PIDS.length)
    const routes = PIDS.map((pid) => `nats://127.0.0.1:${ports[pid + 2]}`)
    const servers = PIDS.map((pid) => {
      const store = join(folder, `nats-${pid}`)
      mkdirSync(store, { recursive: true })
      const config = [
        `server_name: n${pid}`,
        `listen: "127.0.0.1:${ports[pid - 1]}"`,
        `jetstream { store_dir: "${store}" }`,
        `cluster { name: bench, listen: "127.0.0.1:${ports[pid + 2]}", routes: [${routes.map((one) => `"${one}"`)}] }`,
      ]
      const file = join(folder, `nats-${pid}.conf`)
      writeFileSync(file, config.join('\n'))
      return startServer('nats-server', ['-c', file])
    })
    const urls = ports.slice(0, PIDS.length).map((port) => `127.0.0.1:${port}`)
    return { kind: 'nats', urls, stop: () => servers.forEach((server) => server.kill('SIGKILL')) }
  },
}

/**
 * Runs `use` with the members of a store, in a folder of their own.
 *
 * @template T
 * @param {(folder: string, pool: WorkerPool, settings: any) => Promise<{ stop: () => void }>} start
 * @param {object} settings for `start`
 * @param {(running: { server: any, pool: WorkerPool }) => Promise<T>} use
 * @returns {Promise<T>}
 */
export async function withServers(start, settings, use) {
  const folder = await mkdtemp(join(tmpdir(), 'rx-cluster-bench-'))
  const pool = new WorkerPool()
  let server
  try {
    server = await start(folder, pool, settings)
    return await use({ server, pool })
  } finally {
    server?.stop()
    pool.terminate()
    await rm(folder, { recursive: true, force: true, maxRetries: 5 })
  }
}

/** What a client process needs: no process can be sent to another one. */
export function clientView({ kind, urls, peers, members, pid, tls }) {
  return { kind, urls, peers, members, pid, tls }
}

async function startReplicas(folder, pool, syncMs, isTls, clientNodes = 1) {
  const pids = [...PIDS, ...Array.from({ length: clientNodes }, (_, at) => CLIENT + at)]
  const tls = isTls ? await nodeCertificates(folder, 'bench-store', pids) : undefined
  const ports = await freePorts(pids.length)
  const peers = ports.map((port, at) => ({
    pid: at + 1,
    endpoint: `${tls ? 'tls' : 'tcp'}://127.0.0.1:${port}`,
  }))
  const replicas = new Map()
  const folderOf = (pid) => join(folder, `rx-cluster-${syncMs}-${pid}`)
  const start = async (pid) => {
    const worker = pool.start(REPLICA, { execArgv: ['--expose-gc'] })
    replicas.set(pid, worker)
    await worker.call('open', { pid, peers, members: PIDS, folder: folderOf(pid), syncMs, tls })
  }
  await Promise.all(PIDS.map(start))
  const leader = () => replicas.get(PIDS.find((pid) => isRunning(replicas.get(pid)))).call('leader')
  await leader()
  return {
    kind: 'rx-cluster',
    ...{ peers, members: PIDS, pid: CLIENT, tls, replicas, start, leader, folderOf },
    stop: () => replicas.forEach(({ child }) => child.kill('SIGKILL')),
  }
}

function isRunning({ child }) {
  return child.exitCode === null && child.signalCode === null
}

function startServer(program, args) {
  const server = spawn(program, args, { stdio: 'ignore' })
  const kill = () => server.kill('SIGKILL')
  process.once('exit', kill)
  server.once('exit', () => process.off('exit', kill))
  return server
}
