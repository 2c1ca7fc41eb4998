// @ts-check
/** Child processes of tests and tools. None outlives this process, and no other is ever killed. */
import { spawn } from 'node:child_process'
import { EventEmitter, once } from 'node:events'

/** @import { ChildProcess, ChildProcessWithoutNullStreams, SpawnOptions } from 'node:child_process' */
/** @typedef {{ code: number | null, signal: string | null, out: string, err: string }} Ending */

/** @type {Set<ChildProcess>} */
const living = new Set()
process.on('exit', () => {
  for (const child of living) child.kill('SIGKILL')
})

/** Kills all children, and waits until they have ended. */
export async function endAll() {
  await Promise.all([...living].map((child) => child.kill('SIGKILL') && once(child, 'exit')))
}

/**
 * Starts a process whose output the caller reads.
 *
 * @param {readonly string[]} command the program and its arguments
 * @param {SpawnOptions} [options]
 */
export function startProcess([file = '', ...args], options = {}) {
  const child = spawn(file, args, options)
  living.add(child)
  child.once('exit', () => living.delete(child))
  // A program that has ended takes no input; its end is reported instead.
  child.stdin?.on('error', () => undefined)
  return /** @type {ChildProcessWithoutNullStreams} */ (child)
}

/** A running program, and what it has written to those of its streams that are pipes. */
export class Program {
  out = ''
  err = ''
  /** Both streams, in the order of arrival. */
  output = ''
  /** @type {string[]} The complete lines of `out`. */
  lines = []
  /** @type {Promise<Ending>} Resolves once all output has arrived, also if the start has failed. */
  ended
  #changes = new EventEmitter().setMaxListeners(0)
  #partialLine = ''
  #linesRead = 0
  /** @type {Ending | undefined} */
  #ending

  /**
   * @param {readonly string[]} command the program and its arguments
   * @param {SpawnOptions} [options]
   */
  constructor(command, options) {
    this.child = startProcess(command, options)
    this.child.stdout?.setEncoding('utf8').on('data', (text) => {
      const lines = (this.#partialLine + text).split('\n')
      this.#partialLine = lines.pop() ?? ''
      for (const line of lines) this.lines.push(line)
      this.#add('out', text)
    })
    this.child.stderr?.setEncoding('utf8').on('data', (text) => this.#add('err', text))
    this.child.on('error', ({ message }) => this.#add('err', message))
    this.ended = new Promise((resolve) => {
      this.child.once('close', (code, signal) => {
        resolve((this.#ending = { code, signal, out: this.out, err: this.err }))
        this.#changes.emit('change')
      })
    })
  }

  /**
   * Resolves to the first defined result of `select`, which is called after each output. Rejects
   * with the output if the program ends first.
   *
   * @template T
   * @param {() => T | undefined} select
   * @returns {Promise<T>}
   */
  async until(select) {
    for (;;) {
      const value = select()
      if (value !== undefined) return value
      if (this.#ending !== undefined) throw new Error(this.describeEnd(this.#ending))
      await once(this.#changes, 'change')
    }
  }

  /** Waits for the first line that matches; earlier lines count. */
  line(/** @type {(line: string) => boolean} */ matches) {
    return this.until(() => this.lines.find(matches))
  }

  /** Waits for the line after the one that the previous call returned. */
  nextLine() {
    const index = this.#linesRead++
    return this.until(() => this.lines[index])
  }

  /** Sends a signal that the program ends by. @returns how it ended */
  kill(/** @type {NodeJS.Signals} */ signal = 'SIGKILL') {
    this.child.kill(signal)
    return this.ended
  }

  /** Says how the program has ended, with the last of its output. */
  describeEnd(/** @type {Ending} */ { code, signal }) {
    const tail = this.output.trimEnd().split('\n').slice(-40).join('\n')
    return `ended with ${signal ?? code}${tail === '' ? '' : `:\n${tail}`}`
  }

  /** @param {'out' | 'err'} stream @param {string} text */
  #add(stream, text) {
    this[stream] += text
    this.output += text
    this.#changes.emit('change')
  }
}
