/** The hosts of an application: a name server or NATS, the members of a store, and instances with a client each. */
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { Agent } from 'node:http'
import { connect } from 'node:net'
import { join } from 'node:path'
import { io } from 'socket.io-client'
import { NAME, PRELOAD } from '../deploys/pods.js'
import { newSecret } from '../deploys/troubles.js'
import { Network } from '../hosts/network.js'
import { NatsServers } from './nats-servers.js'

const STORE = { group: 'store', members: [1, 2, 3] }
/** Each of two Nest services calls the other. */
const CALLS = { orders: 'mailer', mailer: 'orders' }

/** @typedef {import('../hosts/network.js').Host} Host */
/** @typedef {import('../../harness/child.js').Child} Child */

/**
 * @typedef {object} Instance
 * @property {Host} host
 * @property {Child} child
 * @property {keyof typeof CALLS} service
 * @property {number} place from 0 to 3. Its successor has the same, and so writes the same keys of the database
 */

export class Site {
  /** Those that are meant to run, oldest first. @type {Instance[]} */
  instances = []
  /** @type {Network} */
  network
  /** Undefined on the mesh. @type {NatsServers | undefined} */
  nats
  /** @type {Host[]} */
  storeHosts = []
  #harness
  #directory
  #database
  #ledger
  #onLog
  #join = { cluster: 'shop', dns: NAME, scheme: 'tls', clusterSecret: newSecret() }
  /** @type {Set<Host>} */
  #listed = new Set()
  /** Undefined on NATS. @type {Child | undefined} */
  #nameServer
  #lastNumber = 0
  #isBusy = false

  /**
   * @param {{ start(...details: unknown[]): Promise<Child> }} harness
   * @param {string} directory
   * @param {import('./ledger.js').Ledger} ledger
   * @param {(line: string) => void} onLog
   */
  constructor(harness, directory, ledger, onLog) {
    this.#harness = harness
    this.#directory = directory
    this.#database = join(directory, 'database')
    mkdirSync(this.#database)
    this.#ledger = ledger
    this.#onLog = onLog
    this.network = new Network(directory)
  }

  /** @param {'mesh' | 'nats'} transport @param {{ busy: boolean }} options */
  async open(transport, { busy }) {
    this.#isBusy = busy
    const { network } = this
    this.storeHosts = STORE.members.map((pid) => network.add(`store-${pid}`))
    await (transport === 'nats' ? this.#startNats() : this.#startNameServer())
    for (const [index, host] of this.storeHosts.entries()) {
      const folder = join(this.#directory, host.name)
      await this.#run(host, 'week/store-member.js', { pid: STORE.members[index], folder })
    }
    await Promise.all(['orders', 'mailer', 'orders', 'mailer'].map((service, place) => this.#add(service, place)))
    if (busy) {
      await this.instances[0].child.ask('registerDevices')
      await Promise.all(this.instances.map(({ child }) => child.ask('awaitDevices')))
    }
    for (const { child } of this.instances) await child.ask('start')
  }

  close() {
    this.nats?.close()
    this.network.close()
  }

  /** Starts a further instance of the same service, on a new host. @param {Instance} instance */
  async addTwinOf({ service, place }) {
    const { child } = await this.#add(service, place)
    await child.ask('start')
  }

  /** Compares the cache of each instance with the database, and tells the ledger. */
  async compareCaches() {
    for (const { host, child } of this.instances) {
      const atMs = Date.now()
      this.#ledger.compared(host.name, await child.ask('findStale'), atMs)
    }
  }

  /** @param {Instance} instance @param {'SIGTERM' | 'SIGKILL'} signal */
  async end(instance, signal) {
    const life = this.#ledger.lives.get(instance.host.name)
    Object.assign(life, { toMs: Date.now(), isKilled: signal === 'SIGKILL' })
    this.instances = this.instances.filter((one) => one !== instance)
    await instance.child.kill(signal)
  }

  /** @param {Instance} instance */
  async unlist({ host }) {
    this.#listed.delete(host)
    await this.#list()
  }

  async #startNameServer() {
    const { network } = this
    const settings = { name: NAME, address: network.hub.address }
    const through = network.through(network.hub)
    this.#nameServer = await this.#harness.start('dns', 'week/name-server.js', settings, undefined, through)
  }

  async #startNats() {
    const { cluster } = this.#join
    this.nats = new NatsServers()
    this.#join = { cluster, nats: await this.nats.open(this.network, this.#directory, cluster) }
  }

  /** @param {Instance['service']} service @param {number} place @returns {Promise<Instance>} */
  async #add(service, place) {
    const name = `${service}-${++this.#lastNumber}`
    const host = this.network.add(name)
    const socketPath = join(this.#directory, name)
    const settings = { name, service, calls: CALLS[service], socketPath, busy: this.#isBusy }
    const child = await this.#run(host, 'week/instance.js', { ...settings, database: this.#database, place })
    child.follow('begun', (operation) => this.#ledger.begun({ ...operation, sender: name }))
    child.follow('ended', (outcome) => this.#ledger.ended(outcome))
    child.follow('heard', (id) => this.#ledger.heard(name, id))
    child.follow('log', (line) => this.#onLog(`${name} (${child.hello.pid}) ${line}`))
    // A Unix socket reaches into the namespace, and no fault of the network touches it.
    const agent = Object.assign(new Agent(), { createConnection: () => connect(socketPath) })
    const client = io('http://localhost', { agent, transports: ['websocket'], forceNew: true, reconnection: false })
    client.on('news', (id) => this.#ledger.heard(name, id))
    client.on('ask', (answer) => answer(name))
    await once(client, 'connect')
    this.#ledger.lives.set(name, { fromMs: Date.now(), toMs: Infinity, isKilled: false })
    const instance = { host, child, service, place }
    this.instances.push(instance)
    return instance
  }

  /** @param {Host} host @param {string} file @param {object} more @returns {Promise<Child>} */
  async #run(host, file, more) {
    this.#listed.add(host)
    await this.#list()
    const variables = this.nats ? [] : [`NAME_SERVER=${this.#nameServer.hello}`, `NODE_OPTIONS=--import=${PRELOAD}`]
    const through = [...this.network.through(host), 'env', `POD_IP=${host.address}`, ...variables]
    return this.#harness.start(host.name, file, { join: this.#join, store: STORE, ...more }, undefined, through)
  }

  #list() {
    return this.#nameServer?.ask('list', [...this.#listed].map(({ address }) => address))
  }
}
