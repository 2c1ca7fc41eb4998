/** A DNS server on loopback, whose records a test changes. */
import { decode, encode } from 'dns-packet'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'

const SERVFAIL = 2
const NXDOMAIN = 3

/** Answers queries for A, AAAA and SRV records. Like CoreDNS, it caches empty answers too. */
export class NameServer {
  /** Addresses by host name. @type {Map<string, readonly string[]>} */
  addresses = new Map()
  /** Host names by the name of a service; all listen at port 7000. @type {Map<string, readonly string[]>} */
  services = new Map()
  /** Record types that get SERVFAIL. @type {Set<string>} */
  failing = new Set()
  cacheMs = 1_000
  #cache = new Map()
  #socket = createSocket('udp4')

  /** Listens. @returns {Promise<string>} its address, as `dns.setServers` takes it */
  async start(host = '127.0.0.1', ownPort = 0) {
    this.#socket.on('message', (message, { port, address }) => {
      const { id, questions = [] } = decode(message)
      const answers = questions.flatMap(({ name, type }) => this.#cached(name, type))
      const exists = answers.length > 0 || questions.some(({ name }) => this.addresses.has(name))
      const result = questions.some(({ type }) => this.failing.has(type))
        ? { flags: SERVFAIL }
        : { flags: exists ? 0 : NXDOMAIN, answers }
      const reply = encode({ type: 'response', id, questions, ...result })
      this.#socket.send(reply, port, address)
    })
    this.#socket.bind(ownPort, host)
    await once(this.#socket, 'listening')
    return `${host}:${this.#socket.address().port}`
  }

  #cached(name, type) {
    const atMs = performance.now()
    const cached = this.#cache.get(`${type} ${name}`)
    if (cached !== undefined && atMs - cached.atMs < this.cacheMs) return cached.answers
    const answers = this.#answers(name, type)
    this.#cache.set(`${type} ${name}`, { atMs, answers })
    return answers
  }

  #answers(name, type) {
    if (type === 'A' || type === 'AAAA') {
      const addresses = this.addresses.get(name) ?? []
      return addresses
        .filter((data) => data.includes(':') === (type === 'AAAA'))
        .map((data) => ({ type, name, ttl: 600, data }))
    }
    if (type !== 'SRV') return []
    const targets = this.services.get(name) ?? []
    return targets.map((target) => ({ type, name, ttl: 600, data: { port: 7000, target } }))
  }

  async [Symbol.asyncDispose]() {
    this.#socket.close()
    await once(this.#socket, 'close')
  }
}
