/**
 * Processes on one virtual clock, and a network that counts their messages. `simulate` has no bus, and
 * its checks and its trace would be part of the measured CPU time.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { library, loadSeededRandom, loadVirtualClock, rxjs } from '../runner/adapters.js'

const VirtualClock = await loadVirtualClock()
const seededRandom = await loadSeededRandom()

const HOP_MS = 1
/** While a promise is awaited, it gets a turn after this much virtual time. */
const TURN_MS = 10
/** The first byte of a frame. */
const PING = 8
/** Far longer than any join or close. */
const SETTLE_MS_MAX = 60_000
/** Stamps take as many bytes as on a real clock. */
const START_MS = Date.UTC(2026, 0)

/** @typedef {(delayMs: number, work: () => void) => { cancel(): void }} After */

class Action extends rxjs.Subscription {
  #after
  #work
  #timer

  /** @param {After} after @param {(state: unknown) => void} work */
  constructor(after, work) {
    super(() => this.#timer?.cancel())
    this.#after = after
    this.#work = work
  }

  /** @type {(state: unknown, delayMs?: number) => this} */
  schedule(state, delayMs = 0) {
    this.#timer?.cancel()
    if (!this.closed) this.#timer = this.#after(delayMs, () => this.#work(state))
    return this
  }
}

export class VirtualWorld {
  /** Frames, and deliveries of the bus, except those of `pings`. */
  traffic = { messages: 0, bytes: 0 }
  /** The PINGs of silent links, and their answers. */
  pings = { messages: 0, bytes: 0 }
  #isAnsweringPing = false
  #clock = new VirtualClock()
  #random = seededRandom(1)
  #network = library.memoryTransport({ microtask: (work) => this.#after(HOP_MS, work) })
  /** @type {(() => void)[]} */
  #microtasks = []
  /** @type {Map<string, Set<object>> | undefined} The subscribers of the bus, by subject. */
  #subjects
  #isServerDown = false
  /** @type {Set<{ close(lingerMs: number): void }>} The connections made since the server started. */
  #connections = new Set()

  /** @param {boolean} hasBus */
  constructor(hasBus) {
    if (hasBus) this.#subjects = new Map()
  }

  /** @returns {number} */
  get nowMs() {
    return this.#clock.nowMs
  }

  /** @param {number} durationMs */
  async run(durationMs) {
    const untilMs = this.nowMs + durationMs
    do this.#runMicrotasks()
    while (this.#clock.step(untilMs))
    this.#clock.advanceTo(untilMs)
    await nextTurn()
  }

  /** Runs until a promise has settled. @type {<T>(promise: Promise<T>) => Promise<T>} */
  async settle(promise) {
    let isSettled = false
    void Promise.allSettled([promise]).then(() => (isSettled = true))
    for (let waitedMs = 0; waitedMs < SETTLE_MS_MAX; waitedMs += TURN_MS) {
      if (isSettled) return promise
      await this.run(TURN_MS)
    }
    throw new Error(`a step has not ended within ${SETTLE_MS_MAX} ms of virtual time`)
  }

  /** Ends all connections, and lets all clients of the bus return at once. @param {number} downMs */
  restartServer(downMs) {
    this.#isServerDown = true
    for (const connection of this.#connections) connection.close(0)
    this.#connections.clear()
    this.#after(downMs, () => {
      this.#isServerDown = false
      for (const handlers of this.#subjects.values()) {
        for (const handler of handlers) this.#confirm(handlers, handler)
      }
    })
  }

  /** Returns the options of one more node, and what kills it. @returns {{ options: object, kill(): void }} */
  spawn() {
    const life = new rxjs.Subscription()
    /** @type {After} */
    const after = (delayMs, work) => this.#after(delayMs, () => life.closed || work())
    const environment = {
      scheduler: {
        now: () => START_MS + this.#clock.nowMs,
        schedule: (work, delayMs, state) => new Action(after, work).schedule(state, delayMs),
      },
      random: this.#random,
      monotonicMs: () => this.#clock.nowMs,
      microtask: (work) => void this.#microtasks.push(work),
    }
    const opener = (method) => (endpoint, options, handler) => {
      const socket = this.#network[method](endpoint, options, this.#inTasks(handler, life))
      life.add(() => socket.close(0))
      if (method === 'connect') this.#connections.add(socket)
      if (this.#isServerDown) socket.close(0)
      const send = (...values) => {
        const frame = values.at(-1)
        count(this.#isAnsweringPing || frame[0][0] === PING ? this.pings : this.traffic, frame)
        socket.send(...values)
      }
      return { send, close: (lingerMs) => socket.close(lingerMs) }
    }
    const transport = { name: 'virtual', bind: opener('bind'), connect: opener('connect') }
    if (this.#subjects !== undefined) transport.bus = ({ pid }) => this.#busOf(pid, life)
    return { options: { environment, transport }, kill: () => life.unsubscribe() }
  }

  /** @type {After} */
  #after(delayMs, work) {
    return this.#clock.at(this.#clock.nowMs + delayMs, work)
  }

  #runMicrotasks() {
    for (const work of this.#microtasks) work()
    this.#microtasks.length = 0
  }

  /** Makes each callback a task of its own. @type {(handler: object, life: { closed: boolean }) => object} */
  #inTasks(handler, life) {
    const tasks = {}
    for (const name of ['bound', 'failed', 'opened', 'frame', 'disconnected', 'closed']) {
      tasks[name] = (...values) => {
        if (life.closed) return
        this.#isAnsweringPing = name === 'frame' && values.at(-1)[0][0] === PING
        handler[name](...values)
        this.#runMicrotasks()
        this.#isAnsweringPing = false
      }
    }
    return tasks
  }

  /** @type {(handlers: Set<object>, handler: { subscribed(): void }) => void} */
  #confirm(handlers, handler) {
    this.#after(2 * HOP_MS, () => handlers.has(handler) && handler.subscribed())
  }

  /** A bus without wildcards. @type {(pid: number, life: import('rxjs').Subscription) => object} */
  #busOf(pid, life) {
    const deliver = (subject, bytes) => {
      for (const handler of [...(this.#subjects.get(subject) ?? [])]) {
        count(this.traffic, [bytes])
        handler.message(pid, bytes)
        this.#runMicrotasks()
      }
    }
    const outage = () => (this.#isServerDown ? 'no connection to the server' : undefined)
    return {
      maxBytes: 2 ** 20,
      get outage() {
        return outage()
      },
      publish: (subject, bytes) => {
        if (this.#isServerDown) return outage()
        const copy = Buffer.from(bytes)
        this.#after(HOP_MS, () => deliver(subject, copy))
      },
      subscribe: (subject, handler) => {
        const handlers = this.#subjects.get(subject) ?? new Set()
        const unsubscribe = () => void handlers.delete(handler)
        this.#subjects.set(subject, handlers.add(handler))
        this.#confirm(handlers, handler)
        life.add(unsubscribe)
        return unsubscribe
      },
    }
  }
}

/** @type {(counts: { messages: number, bytes: number }, parts: readonly Uint8Array[]) => void} */
function count(counts, parts) {
  counts.messages++
  for (const { length } of parts) counts.bytes += length
}
