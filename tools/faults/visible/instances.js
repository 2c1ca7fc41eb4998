/** Four instances of `joinCluster`, each on a host with a network namespace and a name of its own. */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { generateClusterSecret } from '../../../dist/keys/cluster-secret.js'
import { Network } from '../hosts/network.js'

const DNS_NAME = 'shop.test'

export class Instances {
  /** The processes, in the order in which they wait for the job. @type {any[]} */
  children = []
  #network
  #hosts
  #secretFile
  #hasDns

  /** @param {string} directory @param {boolean} hasDns whether they use a name instead of seeds */
  constructor(directory, hasDns) {
    this.#hasDns = hasDns
    this.#network = new Network(directory)
    this.#hosts = [1, 2, 3, 4].map((number) => this.#network.add(`shop-7d4b9c6f5-pod${number}`))
    this.#secretFile = join(directory, 'shop.secret')
  }

  /** The arguments with which a command joins. @returns {string[]} */
  get target() {
    return [`join:shop@${this.#hosts[0].address}`, '--secret', this.#secretFile]
  }

  /** A command that runs a program where it reaches all instances. @returns {string[]} */
  get through() {
    return ['ip', 'netns', 'exec', this.#network.hub.namespace]
  }

  /** @param {any} harness */
  async start(harness) {
    await writeFile(this.#secretFile, generateClusterSecret(), { mode: 0o600 })
    const seeds = this.#hosts.map(({ address }) => `tcp://${address}:7200`)
    const { address: nameServer } = this.#network.hub
    if (this.#hasDns) {
      const records = { host: nameServer, [DNS_NAME]: this.#hosts.map(({ address }) => address) }
      await harness.start('name server', './visible/name-server.js', records, undefined, this.through)
    }
    for (const host of this.#hosts) {
      const { name, address } = host
      const settings = {
        cluster: 'shop',
        ...(this.#hasDns ? { dns: DNS_NAME, nameServer } : { seeds }),
        host: address,
        clusterSecretFile: this.#secretFile,
      }
      const named = ['unshare', '--uts', 'sh', '-c', 'hostname "$0" && exec "$@"', name]
      const command = [...this.#network.through(host), ...named]
      this.children.push(
        await harness.start(name, './visible/instance.js', settings, undefined, command),
      )
    }
  }

  /**
   * Drops all packets between two sets of instances, and waits until one has forgotten the other.
   *
   * @param {number[]} left counted from 1
   * @param {number[]} right
   */
  async separate(left, right) {
    for (const [own, others] of [
      [left, right],
      [right, left],
    ]) {
      const addresses = others.map((number) => this.#hosts[number - 1].address)
      for (const number of own)
        this.#network.filter(this.#hosts[number - 1], `ip saddr { ${addresses} } drop`)
    }
    const peers = this.#hosts.length - 1 - right.length
    while ((await this.children[left[0] - 1].ask('report')).peers > peers) await sleep(500)
  }

  /** Drops the questions to the name server, and waits for as long as a look-up may fail unnoticed. */
  async silenceNameServer() {
    this.#network.filter(this.#network.hub, 'udp dport 53 drop')
    await sleep(35_000)
  }

  /** Drops large packets to an instance, to which the others then publish one. @param {number} number */
  async narrowPath(number) {
    this.#network.filter(this.#hosts[number - 1], 'meta length > 1400 drop')
    for (const child of this.children) await child.ask('publishLarge')
    // A PING has to fail, and then the connection for 10 s.
    await sleep(10_000)
  }

  close() {
    this.#network.close()
  }
}
