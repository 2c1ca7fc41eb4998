/** Steady load on the replicas of service.js, and the account of what went wrong. */
import { get } from 'node:http'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'

const EVERY_MS = 50
/** A listener that stops this soon after a message may miss it. So may one that is killed. */
const IN_FLIGHT_MS = 1_000
const CLEAN_MOVE_MS = 1_000
const KILL_MOVE_MS = 10_000
const CALL_TIMEOUT_MS = 20_000

/**
 * @typedef {object} Replica
 * @property {number} id its process id
 * @property {number} pid
 * @property {string} url
 * @property {string[]} secrets their fingerprints
 * @property {number} endedAt when it began to stop or was killed; Infinity while it runs
 * @property {boolean} isKilled
 * @property {boolean} listens
 * @property {Set<string>} heard
 */

/** @param {string} url @returns {Promise<{ status: number, body: string }>} status 0 without an answer */
function call(url) {
  return new Promise((resolve) => {
    const fail = (error) => resolve({ status: 0, body: error.message })
    get(url, { agent: false, signal: AbortSignal.timeout(CALL_TIMEOUT_MS) }, (response) => {
      const done = (parts) => resolve({ status: response.statusCode, body: parts.join('') })
      response.toArray().then(done, fail)
    }).on('error', fail)
  })
}

export class Load {
  /** @type {Map<number, Replica>} */
  replicas = new Map()
  /** @type {string[]} */
  unexpected = []
  /** When the second job last worked, and how often it has failed. */
  sweeps = { lastAt: 0, failures: 0 }
  #calls = []
  #pending = new Set()
  /** @type {{ id: number, from: number, to: number }[]} */
  #runs = []
  #timer = setInterval(() => this.#step(), EVERY_MS)
  #count = 0

  /** @returns {Replica[]} */
  get running() {
    return [...this.replicas.values()].filter(({ endedAt }) => endedAt === Infinity)
  }

  /** @returns {Replica | undefined} */
  get cronReplica() {
    return this.replicas.get(this.#runs.find(({ to }) => to === Infinity)?.id)
  }

  /** Takes a line of a replica's output. @param {string} line */
  onLine(line) {
    if (!line.startsWith('{')) return void this.unexpected.push(line)
    const { type, id, at, pid, url, secrets } = JSON.parse(line)
    if (type === 'listening') this.#add({ id, pid, url, secrets })
    else if (type === 'swept') this.sweeps.lastAt = at
    else if (type === 'sweep-failed') this.sweeps.failures++
    else if (type === 'stopping') this.replicas.get(id).endedAt = at
    else if (type === 'cron') this.#runs.push({ id, from: at, to: Infinity })
    else this.#endRun(id, at)
  }

  /** @param {Replica} replica */
  kill(replica) {
    process.kill(replica.id, 'SIGKILL')
    Object.assign(replica, { isKilled: true, endedAt: Date.now() })
    this.#endRun(replica.id, replica.endedAt)
  }

  /** Returns whether `count` replicas run, each sees a user on each, and one runs the job. */
  async isSettled(count) {
    const { running } = this
    if (running.length !== count || !running.every(({ listens }) => listens)) return false
    const answers = await Promise.all(running.map(({ url }) => call(`${url}/readyz`)))
    return answers.every(({ body }) => body === `${count}`) && this.cronReplica !== undefined
  }

  /** Stops, and waits for what is on its way. */
  async stop() {
    clearInterval(this.#timer)
    await Promise.all(this.#pending)
    await sleep(IN_FLIGHT_MS)
  }

  audit() {
    const killed = [...this.replicas.values()].filter(({ isKilled }) => isKilled)
    const touchesKilled = ({ at, doneAt, body }) =>
      killed.some(
        ({ pid, endedAt }) =>
          at < endedAt + IN_FLIGHT_MS && doneAt >= endedAt && body.includes(`${pid}`),
      )
    // A load balancer would have sent the call elsewhere.
    const missedServer = ({ status, to, doneAt }) => status === 0 && to.endedAt <= doneAt
    const failed = this.#calls.filter((one) => one.status !== 200 && !missedServer(one))
    const wrong = failed.filter((one) => !touchesKilled(one))
    const said = this.#calls.filter(({ route, status }) => route === 'say' && status === 200)
    const stays = ({ endedAt }, { doneAt }) => endedAt > doneAt + IN_FLIGHT_MS
    const lost = said
      .filter((one) => !one.to.isKilled || stays(one.to, one))
      .filter((one) => one.listeners.some((at) => stays(at, one) && !at.heard.has(one.text)))
    const moves = this.#moves()
    const longest = (isKill) =>
      Math.max(0, ...moves.filter((one) => one.isKill === isKill).map(({ ms }) => ms))
    const problems = [
      ...wrong.map(({ route, to, status, body }) => `${route} at ${to.pid}: ${status} ${body}`),
      ...lost.map(({ text, to }) => `message ${text} of ${to.pid} was lost`),
      ...moves.filter(({ ms }) => ms < 0).map(() => 'the job ran twice'),
      ...(longest(false) > CLEAN_MOVE_MS ? [`the job paused for ${longest(false)} ms`] : []),
      ...(longest(true) > KILL_MOVE_MS ? [`the job moved ${longest(true)} ms after a kill`] : []),
      ...this.unexpected,
    ]
    return {
      problems,
      messages: said.length,
      lost: lost.length,
      calls: this.#calls.filter(({ route }) => route === 'work').length,
      failed: wrong.length,
      failedByKill: failed.length - wrong.length,
      processes: this.replicas.size,
      jobMoves: moves.length,
      cleanMoveMs: longest(false),
      killMoveMs: longest(true),
    }
  }

  #moves() {
    const runs = this.#runs.toSorted((a, b) => a.from - b.from)
    return runs.slice(1).map(({ from }, index) => {
      const { id, to } = runs[index]
      return { ms: from - to, isKill: this.replicas.get(id).isKilled }
    })
  }

  #endRun(id, at) {
    for (const run of this.#runs) if (run.id === id) run.to = Math.min(run.to, at)
  }

  #add({ id, pid, url, secrets }) {
    const state = { endedAt: Infinity, isKilled: false, listens: false, heard: new Set() }
    const replica = { id, pid, url, secrets, ...state }
    this.replicas.set(id, replica)
    const onError = ({ message }) => {
      if (!replica.isKilled) this.unexpected.push(`the listener at ${pid} failed: ${message}`)
    }
    get(`${url}/events/lobby/user-${id}`, { agent: false }, (input) =>
      createInterface({ input })
        .on('line', (line) =>
          line === 'ready' ? (replica.listens = true) : replica.heard.add(line),
        )
        .on('error', onError),
    ).on('error', onError)
  }

  #step() {
    const { running } = this
    const to = running[this.#count++ % running.length]
    if (to === undefined) return
    const [text, listeners] = [`${this.#count}`, running.filter(({ listens }) => listens)]
    for (const route of ['say', 'work', 'readyz']) {
      const at = Date.now()
      const pending = call(`${to.url}/${route}/lobby/${text}`).then((answer) => {
        this.#calls.push({ route, to, text, listeners, at, doneAt: Date.now(), ...answer })
        this.#pending.delete(pending)
      })
      this.#pending.add(pending)
    }
  }
}
