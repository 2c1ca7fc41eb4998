/** Three store processes and a client, each of any build, and what they have written and seen. */
import { deepStrictEqual } from 'node:assert'
import { mkdirSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { StepFailure } from '../steps.js'
import { TRANSPORTS } from './transports.js'

export const REPLICAS = [1, 2, 3]
export const CLIENT = 4

const PIDS = [...REPLICAS, CLIENT]
const PROGRAM = fileURLToPath(new URL('store-process.js', import.meta.url))
/** Beside other traffic the writes are slower, so that a step takes as long. */
const PACE = {
  alone: { pauseMs: 20, writesPerStep: 10 },
  beside: { pauseMs: 80, writesPerStep: 3 },
}
const TIMEOUT_MS = 60_000

/**
 * @typedef {{ key: string, value: unknown, revision: number }} Entry
 * @typedef {object} StoreProcess
 * @property {import('node:child_process').ChildProcess} child
 * @property {number} writes acknowledged so far
 * @property {unknown[]} answers
 * @property {number | string} [exit] the exit code or signal, once all output is read
 */

export class StoreCluster {
  #check
  #starts = 0
  /** @type {string | undefined} */
  #trafficFile
  /** @type {{ close(): void } | void} */
  #server
  /** @type {Map<number, StoreProcess>} */
  #running = new Map()
  /** @type {Entry[]} */
  #acknowledged = []
  /** @type {Map<number, Entry[]>} A restarted process resumes its watch after the last change. */
  #watched = new Map(PIDS.map((pid) => [pid, []]))

  /**
   * @param {import('../steps.js').Check} check
   * @param {string} folder receives `cluster.json`, `keys/` and `data/<pid>`
   */
  constructor(check, folder) {
    this.#check = check
    this.folder = folder
  }

  /**
   * Lets a build write the config and the keys, and runs it until replica 1 has a snapshot.
   *
   * @param {string} build
   * @param {{ transport?: string, trafficFile?: 'traffic.js' | 'envelopes.js' }} [options] the
   *   replicas also run `trafficFile`. The client is a peer that uses none of it.
   */
  async open(build, { transport = 'zeromq', trafficFile } = {}) {
    const { folder } = this
    mkdirSync(folder)
    this.#trafficFile = trafficFile
    this.#server = await TRANSPORTS[transport]({ check: this.#check, build, folder, pids: PIDS })
    for (const pid of PIDS) this.start(pid, build)
    await this.progress()
    await this.ask(1, 'snapshot')
    await this.progress()
  }

  /**
   * @param {number} pid
   * @param {string} build
   */
  start(pid, build) {
    const watched = this.#watched.get(pid)
    const from = (watched.at(-1)?.revision ?? 0) + 1
    const prefix = `process-${++this.#starts}`
    const { folder } = this
    const trafficFile = pid === CLIENT ? undefined : this.#trafficFile
    const writePauseMs = this.#pace.pauseMs
    const settings = { build, folder, pid, members: REPLICAS, prefix, from, trafficFile, writePauseMs }
    const child = this.#check.start(process.execPath, [PROGRAM, JSON.stringify(settings)])
    /** @type {StoreProcess} */
    const state = { child, writes: 0, answers: [] }
    this.#running.set(pid, state)
    child.once('close', (code, signal) => (state.exit = signal ?? code))
    createInterface({ input: child.stdout }).on('line', (line) => {
      const { change, written, answer } = JSON.parse(line)
      if (change !== undefined) watched.push(change)
      if (answer !== undefined) state.answers.push(answer)
      if (written === undefined) return
      this.#acknowledged.push(written)
      state.writes++
    })
  }

  /**
   * @param {number} pid
   * @param {NodeJS.Signals} [signal] without one, the process closes its store and its node
   */
  async stop(pid, signal) {
    const state = this.#running.get(pid)
    this.#running.delete(pid)
    if (signal === undefined) state.child.stdin.end()
    else state.child.kill(signal)
    await this.#until(`process ${pid} to exit`, () => state.exit !== undefined)
    if (state.exit !== (signal ?? 0))
      throw new StepFailure(`process ${pid} exited with ${state.exit}`)
  }

  /**
   * Replaces a process. The others must go on writing while it is down.
   *
   * @param {number} pid
   * @param {string} build
   * @param {NodeJS.Signals} [signal]
   */
  async restart(pid, build, signal) {
    await this.stop(pid, signal)
    await this.progress()
    this.start(pid, build)
    await this.progress()
  }

  /**
   * Replaces a process once `verify` has ended the writes.
   *
   * @param {number} pid
   * @param {string} build
   */
  async restartIdle(pid, build) {
    await this.stop(pid)
    this.start(pid, build)
    await this.ask(pid, 'stopWriting')
  }

  /** @param {number} pid the replica that takes the leadership */
  async lead(pid) {
    await this.ask(pid, 'lead')
    await this.progress()
  }

  /**
   * @param {number} pid
   * @param {string} command one of `COMMANDS` in store-process.js
   * @returns {Promise<unknown>} its result
   */
  async ask(pid, command) {
    const { child, answers } = this.#running.get(pid)
    child.stdin.write(`${command}\n`)
    await this.#until(`process ${pid} to answer "${command}"`, () => answers.length > 0)
    return answers.shift()
  }

  /** Waits until every running process has had more writes acknowledged, and has seen them. */
  async progress() {
    const goals = [...this.#running].map(([pid, state]) => ({ pid, state, before: state.writes }))
    for (const { pid, state, before } of goals) {
      await this.#until(
        `writes of process ${pid}`,
        () => state.writes >= before + this.#pace.writesPerStep,
      )
    }
    await this.#watchesReach(this.#acknowledged.at(-1).revision)
  }

  /**
   * Waits until all replicas have at least this store version, and compares their hashes.
   *
   * @param {number} version
   */
  async agree(version) {
    const deadline = performance.now() + TIMEOUT_MS
    while ((await this.#states()).some((state) => state.version < version)) {
      if (performance.now() > deadline) throw new StepFailure(`the store has not reached version ${version}`)
      await sleep(50)
    }
    await this.progress()
    await this.compareHashes()
  }

  /** Compares the replicas' hashes after each command that they have all applied since their start. */
  async compareHashes() {
    const all = (await this.#states()).map(({ hashes }) => new Map(hashes))
    const common = [...all[0].keys()].filter((index) => all.every((hashes) => hashes.has(index)))
    if (common.length === 0) throw new StepFailure('the replicas have no command in common')
    const index = common.find((one) => all.some((hashes) => hashes.get(one) !== all[0].get(one)))
    if (index !== undefined) throw new StepFailure(`the replicas differ after entry ${index}`)
  }

  /** Waits until every kind of traffic has succeeded anew between all replicas, both ways. */
  async exchange() {
    for (const pid of REPLICAS) await this.ask(pid, 'forgetTraffic')
    const deadline = performance.now() + TIMEOUT_MS
    for (const pid of REPLICAS) {
      for (let missing; (missing = await this.ask(pid, 'missingTraffic')).length > 0;) {
        if (performance.now() > deadline)
          throw new StepFailure(`process ${pid} has had no ${missing.join(', no ')}`)
        await sleep(50)
      }
    }
  }

  /**
   * Ends the writes. Each key is written once, so the entries are the whole history of the store.
   *
   * @returns {Promise<string>} a summary
   */
  async verify() {
    for (const pid of this.#running.keys()) await this.ask(pid, 'stopWriting')
    for (const pid of this.#running.keys()) {
      const entries = (await this.ask(pid, 'list')).toSorted((a, b) => a.revision - b.revision)
      for (const write of this.#acknowledged) {
        const problem = `process ${pid} lacks the acknowledged write ${JSON.stringify(write)}`
        deepStrictEqual(entries[write.revision - 1], write, problem)
      }
      await this.#watchesReach(entries.length)
      deepStrictEqual(this.#watched.get(pid), entries, `the watch of ${pid} differs from the store`)
    }
    return `${this.#acknowledged.length} acknowledged writes, none lost; no gap in any watch`
  }

  close() {
    for (const { child } of this.#running.values()) child.kill('SIGKILL')
    this.#server?.close()
  }

  get #pace() {
    return this.#trafficFile === undefined ? PACE.alone : PACE.beside
  }

  #states() {
    return Promise.all(REPLICAS.map((pid) => this.ask(pid, 'state')))
  }

  /** @param {number} revision */
  async #watchesReach(revision) {
    for (const pid of this.#running.keys()) {
      const hasReached = () => this.#watched.get(pid).at(-1)?.revision >= revision
      await this.#until(`the watch of process ${pid} to reach revision ${revision}`, hasReached)
    }
  }

  /**
   * @param {string} what
   * @param {() => boolean} holds
   */
  async #until(what, holds) {
    const deadline = performance.now() + TIMEOUT_MS
    while (!holds()) {
      for (const [pid, { exit }] of this.#running) {
        if (exit !== undefined) throw new StepFailure(`process ${pid} exited with ${exit}`)
      }
      if (performance.now() > deadline) throw new StepFailure(`timed out waiting for ${what}`)
      await sleep(20)
    }
  }
}
