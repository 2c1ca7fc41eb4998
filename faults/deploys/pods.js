/** Replicas as the pods of a Deployment: each has a loopback address, which a name server lists. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { NameServer } from '../../harness/name-server.js'

const PRELOAD = new URL('../../harness/use-name-server.js', import.meta.url).href
const NAME = 'chat.test'

/** @typedef {import('../deploys.js').Setup} Setup */

export class Pods {
  /** @type {Setup} */
  #setup
  #nameServer = new NameServer()
  #nameServerAddress = this.#nameServer.start()
  #network = `127.${Math.ceil(Math.random() * 250)}.${Math.ceil(Math.random() * 250)}`
  #lastHost = 0
  /** Those that are meant to run, oldest first. */
  #pods = []
  #children = new Set()

  /** @param {Setup} setup */
  constructor(setup) {
    this.#setup = setup
    this.#nameServer.cacheMs = setup.cacheMs
    process.on('exit', this.#killAll)
  }

  /** @param {number} count */
  async scale(count) {
    await this.#start(Math.max(0, count - this.#pods.length))
    await this.#stop(this.#pods.length - count)
  }

  /** Replaces two pods at a time, and starts the new ones first. */
  async replace() {
    for (let left = this.#pods.length; left > 0; left -= 2) {
      await this.#start(Math.min(2, left))
      await this.#stop(Math.min(2, left))
    }
  }

  /** Replaces a killed process. @param {number} id */
  async killed(id) {
    this.#pods = this.#pods.filter(({ child }) => child.pid !== id)
    await this.#start(1)
  }

  async end() {
    const ended = [...this.#children].map((child) => once(child, 'exit'))
    this.#killAll()
    process.off('exit', this.#killAll)
    await Promise.all([...ended, this.#nameServer[Symbol.asyncDispose]()])
  }

  #killAll = () => this.#children.forEach((child) => child.kill('SIGKILL'))

  async #start(count) {
    const { service, env, onLine, untilListening } = this.#setup
    const variables = { ...env, CLUSTER_DNS: NAME, NAME_SERVER: await this.#nameServerAddress }
    const started = Array.from({ length: count }, () => {
      const host = `${this.#network}.${++this.#lastHost}`
      const options = { env: { ...variables, POD_IP: host, HOST: host } }
      const child = spawn(process.execPath, ['--import', PRELOAD, service], options)
      this.#children.add(child.once('exit', () => this.#children.delete(child)))
      for (const input of [child.stdout, child.stderr])
        createInterface({ input }).on('line', onLine)
      return { host, child }
    })
    this.#pods.push(...started)
    this.#list()
    for (const { child } of started) await untilListening(child.pid)
  }

  async #stop(count) {
    const stopped = this.#pods.splice(0, count)
    this.#list()
    await Promise.all(stopped.map(({ child }) => child.kill('SIGTERM') && once(child, 'exit')))
  }

  #list() {
    const hosts = this.#pods.map(({ host }) => host)
    this.#nameServer.addresses.set(NAME, hosts)
  }
}
