// @ts-check
/** A child process that answers commands; `child-commands.js` is its side. */
import { EventEmitter, once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { Program } from './program.js'

/**
 * @typedef {object} ChildOptions
 * @property {unknown} [settings] the child finds them as `settings`
 * @property {readonly string[]} [through] a command that runs the child, such as `nice -n 19`
 * @property {readonly string[]} [execArgv] options of Node.js
 * @property {boolean} [prints] it shares the output of this process; otherwise, errors quote its stderr
 * @property {'json' | 'advanced'} [serialization]
 * @property {(error: Error) => void} [onUnexpectedEnd] called if it ends unasked, or with an error code
 */

/** Returns a command that limits the descriptors of the child: the shell becomes the child. */
export function withDescriptors(/** @type {number} */ count) {
  return ['sh', '-c', `ulimit -n ${count}; exec "$0" "$@"`]
}

export class Child extends Program {
  /** @type {Map<number, { resolve(answer: unknown): void, reject(error: Error): void }>} */
  #pending = new Map()
  #signals = new EventEmitter()
  #lastId = 0
  #isEndExpected = false

  /**
   * @param {string} name for errors
   * @param {string | URL} file
   * @param {ChildOptions} [options]
   */
  constructor(name, file, options = {}) {
    const { settings = {}, through = [], execArgv = [], serialization = 'advanced' } = options
    const path = file instanceof URL ? fileURLToPath(file) : file
    super([...through, process.execPath, ...execArgv, path], {
      serialization,
      stdio: options.prints ? ['ignore', 1, 2, 'ipc'] : ['ignore', 'ignore', 'pipe', 'ipc'],
      env: { ...process.env, RX_CLUSTER_CHILD_SETTINGS: JSON.stringify(settings) },
    })
    this.name = name
    /** What the child sent when it was ready. */
    this.hello = this.#answer(0)
    this.child.on('message', (/** @type {any} */ { id, signal, answer, failure }) => {
      if (signal !== undefined) this.#signals.emit(signal, answer)
      else this.#settle(id, failure && new Error(`${name}: ${failure}`), answer)
    })
    void this.ended.then((ending) => {
      const error = new Error(`${name} ${this.describeEnd(ending)}`)
      for (const id of this.#pending.keys()) this.#settle(id, error)
      const hasFailed = ending.code !== 0 && ending.signal === null
      if (!this.#isEndExpected || hasFailed) options.onUnexpectedEnd?.(error)
    })
  }

  /** Sends a command. @returns the answer; rejects if the child ends first */
  ask(/** @type {string} */ command, /** @type {unknown} */ details = {}) {
    const id = ++this.#lastId
    const answer = this.#answer(id)
    this.child.send({ id, command, details }, (error) => {
      if (error) this.#settle(id, new Error(`${this.name}, ${command}: ${error.message}`))
    })
    return answer
  }

  /** Sends a command without an answer. */
  send(/** @type {string} */ command, /** @type {unknown} */ details = {}) {
    this.child.send({ command, details }, () => undefined)
  }

  /** Resolves when the child next emits this signal. */
  async nextSignal(/** @type {string} */ name) {
    return (await once(this.#signals, name))[0]
  }

  /** Calls `work` for every signal of this name, in place of any earlier follower. */
  follow(/** @type {string} */ name, /** @type {(value: any) => void} */ work) {
    this.#signals.removeAllListeners(name).on(name, work)
  }

  /** Asks the child to close its node and end. @returns how it ended */
  close() {
    this.#isEndExpected = true
    this.send('close')
    return this.ended
  }

  /** @override */
  kill(/** @type {NodeJS.Signals} */ signal = 'SIGKILL') {
    this.#isEndExpected = true
    return super.kill(signal)
  }

  /** Suspends the child: it does not run, and its connections stay open. */
  stop() {
    this.child.kill('SIGSTOP')
  }

  resume() {
    this.child.kill('SIGCONT')
  }

  /** @param {number} id @returns {Promise<any>} */
  #answer(id) {
    const answer = new Promise((resolve, reject) => this.#pending.set(id, { resolve, reject }))
    // The end of the child is reported elsewhere too, so an unused answer is not unhandled.
    answer.catch(() => undefined)
    return answer
  }

  /** @param {number} id @param {Error | undefined} error @param {unknown} [answer] */
  #settle(id, error, answer) {
    if (error === undefined) this.#pending.get(id)?.resolve(answer)
    else this.#pending.get(id)?.reject(error)
    this.#pending.delete(id)
  }
}
