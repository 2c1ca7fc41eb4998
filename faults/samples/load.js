// @ts-check
/** Steady load on a sample: events, and clients that come and go. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Client } from './ledger.js'

/** The share of the clients that are replaced at random. The others stay. */
const VISITORS = 0.2
const VISIT_EVERY_MS = 100
/** Longer than the ledger lets an event take. */
const LAST_EVENTS_MS = 6_000

export class Load {
  #front
  #ledger
  /** @type {{ client: Client, leave: () => void }[]} */
  #crowd = []
  /** @type {NodeJS.Timeout} */
  #posting
  /** @type {NodeJS.Timeout | undefined} */
  #visiting

  /**
   * @param {import('./scenario.js').Front} front
   * @param {import('./ledger.js').Ledger} ledger
   * @param {number} perSecond
   */
  constructor(front, ledger, perSecond) {
    this.#front = front
    this.#ledger = ledger
    this.#posting = setInterval(() => void this.#post(), 1_000 / perSecond)
  }

  /** Resolves once all have their stream. @param {number} count */
  async addClients(count) {
    this.#crowd = Array.from({ length: count }, () => this.#connect())
    while (this.#crowd.some(({ client }) => client.streams.length === 0)) await sleep(100)
    this.#visiting = setInterval(() => {
      const index = Math.floor(Math.random() * count * VISITORS)
      this.#leave(index)
      this.#crowd[index] = this.#connect()
    }, VISIT_EVERY_MS)
  }

  /** Waits for the last events, and lets all clients leave. */
  async finish() {
    clearInterval(this.#posting)
    await sleep(LAST_EVENTS_MS)
    this.stop()
    for (const client of this.#ledger.clients) client.leftMs = Math.min(client.leftMs, Date.now())
  }

  stop() {
    clearInterval(this.#posting)
    clearInterval(this.#visiting)
    for (const index of this.#crowd.keys()) this.#leave(index)
    this.#crowd = []
  }

  #connect() {
    const client = new Client('client')
    this.#ledger.clients.push(client)
    return { client, leave: this.#front.connect(client) }
  }

  /** @param {number} index */
  #leave(index) {
    const visitor = this.#crowd[index]
    if (visitor === undefined) return
    visitor.client.leftMs = Date.now()
    visitor.leave()
  }

  async #post() {
    const { postings } = this.#ledger
    const sender = this.#front.senderOf(postings.length)
    if (sender === undefined) return
    const posting = { id: postings.length, sender, sentMs: Date.now(), acceptedMs: Infinity }
    postings.push(posting)
    if (await this.#front.post(sender, posting.id)) posting.acceptedMs = Date.now()
  }
}
