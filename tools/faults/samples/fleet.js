// @ts-check
/** The processes of one sample. Like a pod, each has an address of its own, which a name server lists. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { NameServer } from '../../harness/name-server.js'
import { freePortRange } from '../../harness/port-range.js'
import { Program } from '../../harness/program.js'
import { NAME, PRELOAD } from '../deploys/pods.js'
import { newSecret } from '../deploys/troubles.js'

const ON_LOOPBACK = new URL('on-loopback.js', import.meta.url).href
/** Three instances, a successor for the killed one, three for the deploy, and a worker. */
const PROCESSES_MAX = 8
/** The ports that joinCluster may try. */
const CLUSTER_PORTS = 64

/** @typedef {import('./ledger.js').Life & { host: string, port: number, program: Program }} Instance */

export class Fleet {
  /** The servers that take clients, oldest first. @type {Instance[]} */
  serving = []
  /** The ends that nobody has asked for. @type {string[]} */
  problems = []
  /** @type {Instance[]} */
  #all = []
  #nameServer = new NameServer()
  #network = `127.${Math.ceil(Math.random() * 250)}.${Math.ceil(Math.random() * 250)}`
  /** @type {NodeJS.ProcessEnv} */
  #env = {}
  #firstPort = 0
  #isOnOneHost

  /** @param {boolean} isOnOneHost */
  constructor(isOnOneHost) {
    this.#isOnOneHost = isOnOneHost
  }

  /** @returns {Promise<string[]>} the addresses that its processes will have, as `host:port` */
  async open() {
    const clusterPort = await freePortRange(CLUSTER_PORTS + 2 * PROCESSES_MAX)
    this.#firstPort = clusterPort + CLUSTER_PORTS
    const betweenHosts = {
      CLUSTER_DNS: NAME,
      CLUSTER_SCHEME: 'tls',
      RX_CLUSTER_SECRET: newSecret(),
    }
    this.#env = {
      ...(this.#isOnOneHost ? {} : betweenHosts),
      CLUSTER_PORT: `${clusterPort}`,
      NAME_SERVER: await this.#nameServer.start(),
    }
    const places = Array.from({ length: PROCESSES_MAX }, (_, index) => this.#placeOf(index))
    return places.map(({ host, port }) => `${host}:${port}`)
  }

  async close() {
    for (const instance of this.#all) instance.endMs = Math.min(instance.endMs, Date.now())
    await Promise.all(this.#all.map(({ program }) => program.kill()))
    await this.#nameServer[Symbol.asyncDispose]()
  }

  /** @param {string} file @returns {Instance} */
  start(file) {
    const { host, port } = this.#placeOf(this.#all.length)
    const pod = this.#isOnOneHost ? {} : { POD_IP: host }
    const env = { ...this.#env, ...pod, HOST: host, PORT: `${port}` }
    const command = [process.execPath, '--import', PRELOAD, '--import', ON_LOOPBACK, file]
    const program = new Program(command, { env })
    const name = `process ${this.#all.length + 1}`
    const instance = { name, host, port, program, endMs: Infinity, isKilled: false }
    this.#all.push(instance)
    this.#list()
    void program.ended.then((ending) => {
      const isAsked =
        instance.endMs < Infinity && (ending.code === 0 || ending.signal === 'SIGKILL')
      if (!isAsked) this.problems.push(`${name} has ${program.describeEnd(ending)}`)
    })
    return instance
  }

  /** Waits until a server accepts connections. @param {Instance} instance */
  async untilListening({ name, host, port, program }) {
    for (;;) {
      const socket = connect(port, host)
      const isOpen = await once(socket, 'connect').then(Boolean, () => false)
      socket.destroy()
      if (isOpen) return
      const ending = await Promise.race([program.ended, sleep(50)])
      if (ending !== undefined) throw new Error(`${name} has ${program.describeEnd(ending)}`)
    }
  }

  /** @param {Instance} instance @param {number} ms */
  async pause(instance, ms) {
    instance.pause = { fromMs: Date.now(), toMs: Infinity }
    instance.program.child.kill('SIGSTOP')
    await sleep(ms)
    instance.program.child.kill('SIGCONT')
    instance.pause.toMs = Date.now()
  }

  /** @param {Instance} instance @param {'SIGTERM' | 'SIGKILL'} signal */
  async end(instance, signal) {
    Object.assign(instance, { endMs: Date.now(), isKilled: signal === 'SIGKILL' })
    this.serving = this.serving.filter((one) => one !== instance)
    this.#list()
    await instance.program.kill(signal)
  }

  /** @param {string} upstreams those that nginx has tried, the last of which has answered */
  instanceBehind(upstreams) {
    const instance = this.#all.find(({ host, port }) => upstreams.endsWith(`${host}:${port}`))
    if (instance === undefined) throw new Error(`no instance is behind "${upstreams}"`)
    return instance
  }

  /** @param {number} index */
  #placeOf(index) {
    const host = this.#isOnOneHost ? '127.0.0.1' : `${this.#network}.${index + 1}`
    return { host, port: this.#firstPort + 2 * index }
  }

  #list() {
    const running = this.#all.filter(({ endMs }) => endMs === Infinity)
    const hosts = running.map(({ host }) => host)
    this.#nameServer.addresses.set(NAME, hosts)
  }
}
