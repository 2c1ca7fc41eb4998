/** Replicas under a pm2 daemon of their own, in cluster mode, with the settings of the recipe. */
import { execFile, spawn, spawnSync } from 'node:child_process'
import { existsSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import recipe from '../../../examples/deploy/ecosystem.config.cjs'

const INSTALL_TIMEOUT_MS = 120_000

/**
 * Takes pm2 from the PATH, or installs it.
 *
 * @param {string} directory
 * @returns {Promise<string>} the program; rejects if it cannot be had
 */
export async function findPm2(directory) {
  const onPath = (process.env.PATH ?? '').split(delimiter).map((folder) => join(folder, 'pm2'))
  const found = onPath.find((path) => existsSync(path))
  if (found !== undefined) return found
  const args = ['install', '--prefix', directory, '--ignore-scripts', '--no-audit', 'pm2@7']
  await promisify(execFile)('npm', args, { timeout: INSTALL_TIMEOUT_MS })
  return join(directory, 'node_modules/.bin/pm2')
}

export class Pm2 {
  #program
  #options
  #config
  #app
  #tail
  #isStarted = false

  /** @param {import('./scenario.js').Setup} setup @param {string} program @param {string} directory */
  constructor({ service, env, onLine }, program, directory) {
    const log = join(directory, 'chat.log')
    this.#program = program
    // Discrete mode keeps pm2 from asking its maker's servers for a newer version.
    const own = { PM2_HOME: join(directory, 'home'), PM2_DISCRETE_MODE: 'true' }
    this.#options = {
      env: { ...env, ...own, PM2_DISABLE_VERSION_CHECK: 'true', HOST: '127.0.0.1' },
    }
    this.#config = join(directory, 'chat.json')
    const logs = { out_file: log, error_file: log, merge_logs: true }
    this.#app = { ...recipe.apps[0], name: 'chat', script: service, ...logs }
    writeFileSync(log, '')
    this.#tail = spawn('tail', ['-n', '+1', '-f', log])
    createInterface({ input: this.#tail.stdout }).on('line', onLine)
    process.on('exit', this.end)
  }

  /** @param {number} count */
  async scale(count) {
    if (this.#isStarted) return this.#run('scale', 'chat', `${count}`)
    this.#isStarted = true
    writeFileSync(this.#config, JSON.stringify({ apps: [{ ...this.#app, instances: count }] }))
    await this.#run('start', this.#config)
  }

  async replace() {
    await this.#run('reload', 'chat')
  }

  /** pm2 restarts a killed process by itself. */
  async killed() {}

  /** Stops this daemon and its processes. */
  end = () => {
    process.off('exit', this.end)
    this.#tail.kill()
    if (this.#isStarted) spawnSync(this.#program, ['kill'], this.#options)
  }

  async #run(...args) {
    await promisify(execFile)(this.#program, args, this.#options)
  }
}
