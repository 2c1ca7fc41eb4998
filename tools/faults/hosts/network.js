/** Hosts in network namespaces, on a bridge in a further one. The machine's own network is not used. */
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'

const SUBNET = '10.77.0'
const ENV = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin:/sbin` }

/** @typedef {{ name: string, namespace: string, port: string, address: string }} Host */

/** @param {string} words @param {string} [input] */
function ip(words, input) {
  return execFileSync('ip', words.split(' '), { env: ENV, input, stdio: 'pipe' })
}

/** @returns {string | undefined} why this process cannot make such a network */
export function networkAbsence() {
  let network
  try {
    network = new Network('/dev')
    network.filter(network.hub, 'numgen random mod 100 < 1 drop')
    return undefined
  } catch (error) {
    const cause = String(error.stderr ?? error.message).trim()
    return `it needs Linux, root, iproute2 and nftables (${cause})`
  } finally {
    network?.close()
  }
}

export class Network {
  /** The namespace of the bridge, where a server can run. @type {Host} */
  hub
  /** @type {Host[]} */
  #hosts = []
  #prefix = `rxc-${process.pid}-${randomBytes(2).toString('hex')}`
  /** @type {string[]} */
  #namespaces = []
  #lastAddress = 0
  #namesFile

  /** @param {string} directory holds the file that the hosts see as /etc/hosts */
  constructor(directory) {
    this.#namesFile = join(directory, 'hosts')
    process.once('exit', this.close)
    const namespace = this.#addNamespace()
    this.hub = { name: 'hub', namespace, port: 'br0', address: this.#nextAddress() }
    // Without an address of its own, a bridge takes that of a new port, and hosts lose the hub.
    ip(`-n ${namespace} link add br0 address 02:00:00:00:00:01 type bridge`)
    ip(`-n ${namespace} address add ${this.hub.address}/24 dev br0`)
    ip(`-n ${namespace} link set br0 up`)
  }

  /** Adds a host, which takes over the name if another one has it. @param {string} name */
  add(name) {
    const namespace = this.#addNamespace()
    const host = { name, namespace, port: `p${this.#hosts.length}`, address: this.#nextAddress() }
    ip(`-n ${this.hub.namespace} link add ${host.port} type veth peer name eth0 netns ${namespace}`)
    ip(`-n ${this.hub.namespace} link set ${host.port} master br0 up`)
    ip(`-n ${namespace} address add ${host.address}/24 dev eth0`)
    ip(`-n ${namespace} link set eth0 up`)
    this.#hosts.push(host)
    this.#writeNames()
    return host
  }

  /** @param {Host} host @returns {string[]} a command that becomes the program after it */
  through({ namespace }) {
    const script = `mount --bind '${this.#namesFile}' /etc/hosts && exec "$0" "$@"`
    // `ip netns exec` gives the program a mount namespace of its own.
    return ['ip', 'netns', 'exec', namespace, 'sh', '-c', script]
  }

  /** Applies a rule of nftables to the packets that reach a host. @param {Host} host @param {string} rule */
  filter({ namespace }, rule) {
    const chain = `chain input { type filter hook input priority 0; iifname != "lo" ${rule}; }`
    ip(`netns exec ${namespace} nft -f -`, `table ip faults { ${chain}; }`)
  }

  /** Drops all packets to and from a host. @param {Host} host */
  isolate(host) {
    for (const other of [this.hub, ...this.#hosts]) {
      this.filter(other, other === host ? 'drop' : `ip saddr ${host.address} drop`)
    }
  }

  /** Drops all packets between two groups of hosts. @param {Host[]} left @param {Host[]} right */
  split(left, right) {
    this.#filterBetween(left, right, 'drop')
  }

  /**
   * Answers all TCP packets between two groups of hosts with a reset, so that both ends notice at once.
   *
   * @param {Host[]} left
   * @param {Host[]} right
   */
  refuse(left, right) {
    // The resets themselves must pass.
    this.#filterBetween(left, right, 'tcp flags & rst == 0 reject with tcp reset')
  }

  /** Resets the TCP connections of a host, as a proxy or a NAT does. @param {Host} host */
  reset({ namespace }) {
    const closed = ip(`netns exec ${namespace} ss --kill --tcp --numeric --no-header state established`)
    if (closed.length === 0) throw new Error('no connection was reset: the kernel needs CONFIG_INET_DIAG_DESTROY')
  }

  /** Removes all rules. */
  repair() {
    for (const { namespace } of [this.hub, ...this.#hosts]) {
      ip(`netns exec ${namespace} nft flush ruleset`)
    }
  }

  /** Takes a host off the bridge for good. @param {Host} host */
  unplug({ port }) {
    ip(`-n ${this.hub.namespace} link set ${port} nomaster`)
  }

  /** Gives a host another address behind its name. @param {Host} host */
  move(host) {
    ip(`-n ${host.namespace} address del ${host.address}/24 dev eth0`)
    host.address = this.#nextAddress()
    ip(`-n ${host.namespace} address add ${host.address}/24 dev eth0`)
    this.#writeNames()
  }

  /** Removes the namespaces, and with them their devices and rules. */
  close = () => {
    process.off('exit', this.close)
    for (const namespace of this.#namespaces.splice(0)) ip(`netns delete ${namespace}`)
  }

  /** @param {Host[]} left @param {Host[]} right @param {string} rule */
  #filterBetween(left, right, rule) {
    const from = (/** @type {Host[]} */ hosts) => `ip saddr { ${hosts.map(({ address }) => address).join(', ')} }`
    for (const host of left) this.filter(host, `${from(right)} ${rule}`)
    for (const host of right) this.filter(host, `${from(left)} ${rule}`)
  }

  #addNamespace() {
    const namespace = `${this.#prefix}-${this.#namespaces.length}`
    ip(`netns add ${namespace}`)
    this.#namespaces.push(namespace)
    ip(`-n ${namespace} link set lo up`)
    return namespace
  }

  #nextAddress() {
    return `${SUBNET}.${++this.#lastAddress}`
  }

  /** In place, and never shorter: the hosts have mounted this file, and may be reading it. */
  #writeNames() {
    const addresses = new Map(this.#hosts.map(({ name, address }) => [name, address]))
    const lines = [...addresses].map(([name, address]) => `${address} ${name}\n`)
    const flag = this.#hosts.length === 1 ? 'w' : 'r+'
    writeFileSync(this.#namesFile, `127.0.0.1 localhost\n${lines.join('')}`, { flag })
  }
}
