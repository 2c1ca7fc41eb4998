/** The nodes of a soak: each in a process of its own, behind a proxy, with its journals. */
import { JournalReader } from './journal.js'
import { join } from 'node:path'

/** Few enough to take them all in a moment. */
const DESCRIPTORS = 256

/** A node, over all its incarnations. */
class Member {
  pid
  /** Its process; undefined while there is none. */
  child
  /** Its peers connect to this one. */
  proxy
  /** The number of its process, from 0. */
  incarnation = -1
  /** Whether it is a peer of the others. */
  isMember = true
  #cluster

  constructor(cluster, pid) {
    this.#cluster = cluster
    this.pid = pid
  }

  /** Starts a process, which gets all peers. */
  async start() {
    const cluster = this.#cluster
    const incarnation = ++this.incarnation
    const journal = cluster.openJournal(this.pid, incarnation)
    const settings = { ...cluster.settings, pid: this.pid, incarnation, journal }
    const name = `node ${this.pid} (incarnation ${incarnation})`
    const child = await cluster.harness.start(name, 'soak/node.js', settings, DESCRIPTORS)
    const { port } = child.hello
    if (this.proxy === undefined) this.proxy = await cluster.harness.proxy(port)
    this.proxy.targetPort = port
    this.child = child
    await child.ask('peers', { ports: cluster.portsFor(this) })
    child.send('rate', { perSecond: cluster.ratePerNode })
  }

  /** Ends the process with SIGKILL. */
  async kill() {
    const { child } = this
    this.child = undefined
    this.#cluster.audit.killed(this.pid, this.incarnation)
    await child.kill()
  }

  /** All others remove it from their peers. */
  async leave() {
    this.isMember = false
    await this.#cluster.tellOthers(this, 'remove', { peer: this.pid })
  }

  /** All others add it again. */
  async join() {
    this.isMember = true
    await this.#cluster.tellOthers(this, 'peers', { ports: [[this.pid, this.proxy.port]] })
  }

  /** It is reached at another address; the former one works for some time. */
  async move(ms) {
    const former = this.proxy
    this.proxy = await this.#cluster.harness.proxy(former.targetPort)
    await this.join()
    await new Promise((resolve) => setTimeout(resolve, ms))
    await former.close()
  }
}

export class Cluster {
  harness
  audit
  settings
  members
  ratePerNode = 0
  #directory
  #journals = new Set()

  /** @param settings of every node */
  constructor(harness, audit, directory, pids, settings) {
    this.harness = harness
    this.audit = audit
    this.settings = settings
    this.#directory = directory
    this.members = new Map(pids.map((pid) => [pid, new Member(this, pid)]))
  }

  get #running() {
    return [...this.members.values()].filter(({ child }) => child !== undefined)
  }

  /** Starts all nodes, and waits until each is connected with each. */
  async start(timeoutMs) {
    await Promise.all([...this.members.values()].map((member) => member.start()))
    await this.#connectAll()
    await this.ready(timeoutMs)
  }

  async #connectAll() {
    await Promise.all(
      this.#running.map((member) => member.child.ask('peers', { ports: this.portsFor(member) })),
    )
  }

  /** Waits until each node is connected with each. */
  ready(timeoutMs) {
    return this.askAll('ready', { timeoutMs })
  }

  /** All nodes together send at this rate. */
  setRate(perSecond) {
    this.ratePerNode = perSecond / this.members.size
    for (const { child } of this.#running) child.send('rate', { perSecond: this.ratePerNode })
  }

  /** @returns the answers of all nodes */
  askAll(command, details) {
    return Promise.all(this.#running.map(({ child }) => child.ask(command, details)))
  }

  /** Tells all other nodes; one that is killed meanwhile gets its peers when it starts again. */
  tellOthers(member, command, details) {
    const others = this.#running.filter((other) => other !== member)
    return Promise.allSettled(others.map(({ child }) => child.ask(command, details)))
  }

  /** @returns the pid and the port of each peer of a member */
  portsFor(member) {
    return [...this.members.values()]
      .filter((other) => other !== member && other.isMember && other.proxy !== undefined)
      .map(({ pid, proxy }) => [pid, proxy.port])
  }

  openJournal(pid, incarnation) {
    const path = join(this.#directory, `${pid}-${incarnation}`)
    this.#journals.add({ pid, incarnation, reader: new JournalReader(path) })
    return path
  }

  /** Gives the audit what the nodes have written since the last call. */
  readJournals() {
    for (const { pid, incarnation, reader } of this.#journals)
      reader.read((fields) => this.audit.entry(pid, incarnation, fields))
  }

  /** Closes all nodes, and reads their journals to the end. */
  async close() {
    await Promise.all(this.#running.map(({ child }) => child.close()))
    this.readJournals()
    for (const { reader } of this.#journals) reader.close()
  }
}
