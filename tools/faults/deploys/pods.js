/** Replicas as the pods of a Deployment: each has a loopback address, which a name server lists. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { NameServer } from '../../harness/name-server.js'

export const PRELOAD = new URL('../../harness/use-name-server.js', import.meta.url).href
const OUTSIDER = fileURLToPath(new URL('outsider.js', import.meta.url))
export const NAME = 'chat.test'

/** @typedef {import('./scenario.js').Setup} Setup */

export class Pods {
  /** @type {Setup} */
  #setup
  #nameServer = new NameServer()
  #nameServerAddress = this.#nameServer.start()
  #emptyServer = new NameServer()
  #emptyServerAddress = this.#emptyServer.start()
  #network = `127.${Math.ceil(Math.random() * 250)}.${Math.ceil(Math.random() * 250)}`
  #lastHost = 0
  /** Those that are meant to run, oldest first. */
  #pods = []
  #children = new Set()
  /** The addresses of pods that have stopped or were killed, oldest first. @type {string[]} */
  freed = []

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
    this.lose([id])
    await this.#start(1)
  }

  /** Takes killed processes off the list, without a replacement. @param {number[]} ids */
  lose(ids) {
    const lost = this.#pods.filter(({ child }) => ids.includes(child.pid))
    this.#pods = this.#pods.filter((pod) => !lost.includes(pod))
    this.freed.push(...lost.map(({ host }) => host))
    this.#list()
  }

  /** Answers SERVFAIL for a time. @param {number} ms */
  async failNameServer(ms) {
    this.#nameServer.failing.add('A')
    await sleep(ms)
    this.#nameServer.failing.clear()
  }

  /**
   * Starts a process that gets no traffic, and has the secret and the port of the pods.
   *
   * @param {string} host
   * @param {{ cluster: string, dns: string, listed?: string[] }} options `listed` are the records
   *   of `dns`. Without them, the process asks a name server that knows no names.
   */
  async startOutsider(host, { cluster, dns, listed }) {
    if (listed !== undefined) this.#nameServer.addresses.set(dns, listed)
    const server = listed === undefined ? this.#emptyServerAddress : this.#nameServerAddress
    const child = this.#spawn(OUTSIDER, host, {
      CLUSTER_NAME: cluster,
      CLUSTER_DNS: dns,
      NAME_SERVER: await server,
    })
    const outsider = { peers: undefined, stop: () => child.kill('SIGTERM') && once(child, 'exit') }
    createInterface({ input: child.stdout }).on('line', (line) => (outsider.peers = Number(line)))
    return outsider
  }

  async end() {
    const ended = [...this.#children].map((child) => once(child, 'exit'))
    this.#killAll()
    process.off('exit', this.#killAll)
    await Promise.all([
      ...ended,
      ...[this.#nameServer, this.#emptyServer].map((one) => one[Symbol.asyncDispose]()),
    ])
  }

  #killAll = () => this.#children.forEach((child) => child.kill('SIGKILL'))

  #spawn(program, host, variables) {
    const env = { ...this.#setup.env, POD_IP: host, HOST: host, ...variables }
    const child = spawn(process.execPath, ['--import', PRELOAD, program], { env })
    this.#children.add(child.once('exit', () => this.#children.delete(child)))
    createInterface({ input: child.stderr }).on('line', this.#setup.onLine)
    return child
  }

  async #start(count) {
    const { service, onLine, untilListening } = this.#setup
    const variables = { CLUSTER_DNS: NAME, NAME_SERVER: await this.#nameServerAddress }
    const started = Array.from({ length: count }, () => {
      const host = `${this.#network}.${++this.#lastHost}`
      const child = this.#spawn(service, host, variables)
      createInterface({ input: child.stdout }).on('line', onLine)
      return { host, child }
    })
    this.#pods.push(...started)
    this.#list()
    for (const { child } of started) await untilListening(child.pid)
  }

  async #stop(count) {
    const stopped = this.#pods.splice(0, count)
    this.freed.push(...stopped.map(({ host }) => host))
    this.#list()
    await Promise.all(stopped.map(({ child }) => child.kill('SIGTERM') && once(child, 'exit')))
  }

  #list() {
    const hosts = this.#pods.map(({ host }) => host)
    this.#nameServer.addresses.set(NAME, hosts)
  }
}
