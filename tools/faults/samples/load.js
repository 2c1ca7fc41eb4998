// @ts-check
/** Steady load on a sample: events, and clients that come and go. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Client } from './ledger.js'

/** The share of the clients that are replaced at random. The others stay. */
const VISITORS = 0.2
const VISIT_EVERY_MS = 100
/** Longer than the ledger lets an event take. */
const LAST_EVENTS_MS = 6_000
/** Events of different instances have no defined order, unless the first has had this long to arrive. */
const OVERWRITE_AFTER_MS = 2_000
/** The share of the events that try to overwrite a key. At a half, nearly every key is overwritten soon. */
const OVERWRITES = 0.5

export class Load {
  #front
  #ledger
  /** @type {{ client: Client, leave: () => void }[]} */
  #crowd = []
  /** The postings whose keys have not been overwritten. @type {Set<import('./ledger.js').Posting>} */
  #firstWrites = new Set()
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

  /** Waits for the last events, compares the values of the pages, and lets all clients leave. */
  async finish() {
    clearInterval(this.#posting)
    await sleep(LAST_EVENTS_MS)
    this.#ledger.compareValues(Date.now())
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
    const id = postings.length
    const key = this.#takeKeyToOverwrite(sender) ?? id
    const posting = { id, key, sender, sentMs: Date.now(), acceptedMs: Infinity }
    if (key === id) this.#firstWrites.add(posting)
    postings.push(posting)
    if (await this.#front.post(sender, posting.id)) posting.acceptedMs = Date.now()
  }

  /**
   * Returns a key that another instance has set, or undefined if the event is to set a new key.
   * A key is overwritten only once, so that no third event corrects a page that shows the first value.
   *
   * @param {import('./ledger.js').Life} sender
   */
  #takeKeyToOverwrite(sender) {
    if (Math.random() >= OVERWRITES) return undefined
    const candidates = [...this.#firstWrites].filter(
      (one) => one.sender !== sender && one.acceptedMs + OVERWRITE_AFTER_MS < Date.now(),
    )
    const first = candidates[Math.floor(Math.random() * candidates.length)]
    if (first !== undefined) this.#firstWrites.delete(first)
    return first?.key
  }
}
