/** The three members of each store that the benchmark compares, with their disks. */
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../harness/ports.js'
import { join } from 'node:path'
import { leaderOf } from './etcd-client.js'
import { mkdirSync, writeFileSync } from 'node:fs'
import { spawn } from 'node:child_process'
import { loopbackCertificate, nodeCertificates, readPems } from '../../harness/certificates.js'

const REPLICA = fileURLToPath(new URL('store-replica.js', import.meta.url))
const PIDS = [1, 2, 3]
/** The node of the clients. */
const CLIENT = 4

/** By contender: starts the members. Returns what a client connects to, and how to stop them. */
export const SERVERS = {
  'rx-cluster': (folder, pool, { isFaulty, tls }) =>
    startReplicas(folder, pool, isFaulty ? 0 : undefined, tls),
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

async function startReplicas(folder, pool, syncMs, isTls) {
  const tls = isTls ? await nodeCertificates(folder, 'bench-store', [...PIDS, CLIENT]) : undefined
  const ports = await freePorts(CLIENT)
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
