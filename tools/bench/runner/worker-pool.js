/**
 * The child processes of a benchmark. Each answers the commands that it is sent.
 *
 * No worker outlives the run: all end with `terminate`, with the process that started them, and
 * when they lose their connection to it. No call waits without limit: when a worker makes no
 * progress for too long, the call fails with the progress so far.
 */
import { readdirSync } from 'node:fs'
import { Child } from '../../harness/child.js'
import { emit, serveCommands } from '../../harness/child-commands.js'

/** A call fails after this long without an answer and without progress. */
const STALL_TIMEOUT_MS = 60_000

const PROGRESS_INTERVAL_MS = 1_000

/** @returns milliseconds on a clock that all processes of this machine share */
export function nowMs() {
  return Number(process.hrtime.bigint()) / 1e6
}

/** The processes of one run. */
export class WorkerPool {
  #workers = []
  #stallTimeoutMs

  constructor({ stallTimeoutMs = STALL_TIMEOUT_MS } = {}) {
    this.#stallTimeoutMs = stallTimeoutMs
  }

  /** Starts a process with a file that calls `serve`. */
  start(file, options) {
    const name = `worker ${this.#workers.length + 1}`
    const worker = new Worker(name, file, options, this.#stallTimeoutMs)
    this.#workers.push(worker)
    return worker
  }

  /** Sends all workers the same command, at the same time. */
  callAll(command, value) {
    return Promise.all(this.#workers.map((worker) => worker.call(command, value)))
  }

  /** The number of file descriptors of all workers; null on a system without /proc. */
  descriptors() {
    try {
      return this.#workers.reduce(
        (sum, { child }) => sum + readdirSync(`/proc/${child.pid}/fd`).length,
        0,
      )
    } catch {
      return null
    }
  }

  /** Ends all workers. */
  terminate() {
    for (const worker of this.#workers) void worker.kill()
  }
}

/** One process, seen from the one that started it. */
export class Worker extends Child {
  #progress = '"none yet"'
  #progressedMs = nowMs()
  #stallTimeoutMs

  constructor(name, file, options, stallTimeoutMs = STALL_TIMEOUT_MS) {
    super(name, file, { ...options, prints: true, serialization: 'json' })
    this.#stallTimeoutMs = stallTimeoutMs
    this.follow('progress', (progress) => {
      if (progress !== this.#progress) this.#progressedMs = nowMs()
      this.#progress = progress
    })
  }

  /** @returns the answer; rejects when the worker ends first, or makes no progress for too long */
  call(command, value) {
    return this.whileProgressing(command, this.ask(command, { value }))
  }

  /** Waits for a promise, unless the worker makes no progress for too long. */
  whileProgressing(what, promise) {
    this.#progressedMs = nowMs()
    let watchdog
    const stalled = new Promise((_, reject) => {
      watchdog = setInterval(() => {
        const stalledMs = nowMs() - this.#progressedMs
        if (stalledMs < this.#stallTimeoutMs) return
        const seconds = Math.round(stalledMs / 1000)
        reject(new Error(`${this.name}, ${what}: no progress for ${seconds} s; so far: ${this.#progress}`))
      }, 250)
    })
    return Promise.race([promise, stalled]).finally(() => clearInterval(watchdog))
  }
}

/**
 * The worker's side: answers commands until the parent disconnects.
 *
 * @param handlers by command: takes the value, returns the answer or a promise of it
 * @param progress any value; while it changes, the parent keeps waiting for the answer
 * @param hello sent to the parent first
 */
export function serve(handlers, progress, hello) {
  const commands = Object.keys(handlers).map((name) => [name, ({ value }) => handlers[name](value)])
  serveCommands(Object.fromEntries(commands), hello)
  if (progress !== undefined) setInterval(() => emit('progress', JSON.stringify(progress())), PROGRESS_INTERVAL_MS)
}
