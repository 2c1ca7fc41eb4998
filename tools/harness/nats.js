/** Real NATS servers on loopback, for tests, fault scenarios and benchmarks. */
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePort, freePorts } from './ports.js'
import { Program } from './program.js'
import { removeFolders, tempFolder } from './temp-folder.js'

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
  const folder = tempFolder()
  const file = join(folder, 'server.conf')
  let program
  const logged = async (text) => {
    const [running, from] = [program, program.err.length]
    await running.until(() => running.err.includes(text, from) || undefined).catch((error) => {
      throw new Error(natsAbsence() ?? `nats-server has ${error.message}`)
    })
  }
  const server = {
    url: `nats://${host}:${port}`,
    get pid() {
      return program.child.pid
    },
    /** @param {string} [changed] new settings */
    start: (changed) => {
      if (changed !== undefined) writeFileSync(file, changed)
      const command = [...through, 'nats-server', '-c', file, '-a', host, '-p', `${port}`]
      program = new Program(command, { cwd, env: { ...ENV, ...env }, stdio: ['ignore', 'ignore', 'pipe'] })
      return logged('Server is ready')
    },
    /** @param {string} changed */
    reload: (changed) => {
      writeFileSync(file, changed)
      program.child.kill('SIGHUP')
      return logged('Reloaded server configuration')
    },
    kill: async (signal = 'SIGKILL') => void (await program.kill(signal)),
    stop: () => program.child.kill('SIGSTOP'),
    resume: () => program.child.kill('SIGCONT'),
    close: () => {
      program.child.kill('SIGKILL')
      removeFolders([folder])
    },
  }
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
