/** Real NATS servers on loopback, for tests, fault scenarios and benchmarks. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePort, freePorts } from './ports.js'

/** Debian installs the server in a folder that only root has in its path. */
const ENV = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin` }

/** @returns {string | undefined} why no server can run */
export function natsAbsence() {
  const { error } = spawnSync('nats-server', ['--version'], { env: ENV })
  return error && 'nats-server is not installed: apt-get install nats-server'
}

/**
 * @param {string} cluster
 * @param {Record<string, number[]>} users the pids of each user
 * @param {string} password
 * @returns {string} the users, as settings of a server
 */
export function authorization(cluster, users, password) {
  const entries = Object.entries(users).map(([user, pids]) => {
    const publish = pids.map((pid) => `rxc.${cluster}.${pid}.>`)
    const subscribe = [...pids, 'all'].map((pid) => `rxc.${cluster}.*.${pid}.>`)
    return { user, password, permissions: { publish, subscribe } }
  })
  return `authorization: ${JSON.stringify({ timeout: 30, users: entries }, null, 1)}\n`
}

/**
 * Starts a server, which ends with `close` or with this process.
 *
 * @param {string} settings the text of its config file
 * @param {{ cwd?: string, env?: Record<string, string>, host?: string, through?: string[] }} options
 *   `through` is a command that runs the server in the network namespace of `host`
 */
export async function startNats(
  settings = '',
  { cwd, env, host = '127.0.0.1', through = [] } = {},
) {
  const port = await freePort()
  const folder = mkdtempSync(join(tmpdir(), 'rx-cluster-nats-'))
  const file = join(folder, 'server.conf')
  let child
  const logged = (text) =>
    new Promise((resolve, reject) => {
      let log = ''
      const read = (chunk) => {
        if (!(log += chunk).includes(text)) return
        child.stderr.off('data', read).resume()
        resolve()
      }
      child.stderr.on('data', read)
      child.once('error', (error) => reject(new Error(natsAbsence() ?? error.message)))
      child.once('close', () => reject(new Error(`nats-server has ended:\n${log}`)))
    })
  const server = {
    url: `nats://${host}:${port}`,
    get pid() {
      return child.pid
    },
    /** @param {string} [changed] new settings */
    start: (changed) => {
      if (changed !== undefined) writeFileSync(file, changed)
      const [command, ...args] = [
        ...through,
        'nats-server',
        '-c',
        file,
        '-a',
        host,
        '-p',
        `${port}`,
      ]
      child = spawn(command, args, {
        cwd,
        env: { ...ENV, ...env },
        stdio: ['ignore', 'ignore', 'pipe'],
      })
      return logged('Server is ready')
    },
    /** @param {string} changed */
    reload: (changed) => {
      writeFileSync(file, changed)
      child.kill('SIGHUP')
      return logged('Reloaded server configuration')
    },
    kill: async (signal = 'SIGKILL') => {
      if (child.kill(signal)) await once(child, 'exit')
    },
    stop: () => child.kill('SIGSTOP'),
    resume: () => child.kill('SIGCONT'),
    close: () => {
      process.off('exit', server.close)
      child.kill('SIGKILL')
      rmSync(folder, { recursive: true, force: true })
    },
  }
  process.once('exit', server.close)
  await server.start(settings)
  return server
}

/** Starts three servers with routes between them. @param {string} settings of each */
export async function startNatsCluster(settings = '') {
  const ports = await freePorts(3)
  const routes = ports.map((port) => `nats://127.0.0.1:${port}`)
  return Promise.all(
    ports.map((port) => {
      const cluster = { name: 'test', listen: `127.0.0.1:${port}`, routes }
      return startNats(`${settings}\ncluster: ${JSON.stringify(cluster)}\n`)
    }),
  )
}
