// @ts-check
/** Processes of joined-process.js, each of any build, and what they have reported. */
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import { Program } from '../../harness/program.js'
import { StepFailure } from '../steps.js'

const PROGRAM = fileURLToPath(new URL('joined-process.js', import.meta.url))
const TIMEOUT_MS = 180_000
const REPORT_MS = 30_000

/**
 * @typedef {object} Opening
 * @property {object} [options] of `joinCluster`
 * @property {string} [config] of `createNode`, with `pid`
 * @property {number} [pid]
 * @property {number} [setupMs] how long the open node waits before it uses services and topics
 */

/** One process, and what it has reported. */
export class Instance {
  /** @param {string} build @param {Opening} opening */
  constructor(build, opening) {
    const command = [process.execPath, PROGRAM, JSON.stringify({ build, ...opening })]
    this.program = new Program(command, { timeout: TIMEOUT_MS, killSignal: 'SIGKILL' })
  }

  /** Returns the values of a field, from a line on. @returns {unknown[]} */
  reported(/** @type {string} */ field, fromLine = 0) {
    return this.program.lines.slice(fromLine).flatMap((line) => JSON.parse(line)[field] ?? [])
  }

  /** Waits for the first value of a field. */
  first(/** @type {string} */ field) {
    return this.program.until(() => this.reported(field)[0])
  }

  /** Waits until the latest value of a field is the expected one. */
  async reaches(/** @type {string} */ field, /** @type {unknown} */ expected) {
    const deadline = performance.now() + REPORT_MS
    while (!isDeepStrictEqual(this.reported(field).at(-1), expected)) {
      if (performance.now() > deadline) {
        const values = JSON.stringify(this.reported(field))
        throw new StepFailure(`"${field}" has been ${values}, but must become ${JSON.stringify(expected)}`)
      }
      await sleep(100)
    }
  }

  /** Publishes a message. @returns the result of `whenPublished` */
  publish() {
    const fromLine = this.program.lines.length
    this.program.child.stdin.write('publish\n')
    return this.program.until(() => this.reported('isPublished', fromLine)[0])
  }

  /** Waits until each of the pids has answered a call and been heard anew, and each peer has sent an envelope. */
  exchangeWith(/** @type {unknown[]} */ pids) {
    const fromLine = this.program.lines.length
    const peers = pids.filter((pid) => pid !== this.reported('pid')[0])
    const hasAll = (/** @type {string} */ field, expected = pids) =>
      expected.every((pid) => this.reported(field, fromLine).includes(pid))
    const isDone = () => hasAll('answeredBy') && hasAll('heard') && hasAll('envelopeFrom', peers)
    return this.program.until(() => isDone() || undefined)
  }

  async close() {
    this.program.child.stdin.end()
    const ending = await this.program.ended
    if (ending.code !== 0) throw new StepFailure(`an instance ${this.program.describeEnd(ending)}`)
  }
}

/** Instances of `joinCluster` that must work together, and run their job in turn. */
export class Instances {
  /** @type {Instance[]} The running instances, oldest first, which is their order for the job. */
  running = []
  /** @type {Instance[]} */
  #started = []

  /** @param {object} options of `joinCluster` */
  constructor(options) {
    this.options = options
  }

  /** Starts an instance, and waits until it works with all others. */
  async add(/** @type {string} */ build) {
    const instance = new Instance(build, { options: this.options })
    this.#started.push(instance)
    this.running.push(instance)
    await this.exchange()
    return instance
  }

  /** Waits until every kind of traffic has succeeded anew between all instances. */
  async exchange() {
    const pids = await Promise.all(this.running.map((one) => one.first('pid')))
    await Promise.all(this.running.map((one) => one.exchangeWith(pids)))
    refuseProblems(this.#started)
  }

  async removeOldest() {
    await this.running.shift()?.close()
    await this.running[0]?.first('jobFromNs')
  }

  async removeAll() {
    while (this.running.length > 0) await this.removeOldest()
  }

  async kill() {
    await Promise.all(this.#started.map(({ program }) => program.kill()))
  }

  /**
   * Each instance must have run the job once, after the one before it had stopped. None may have
   * reported an older release.
   *
   * @returns {string} a summary
   */
  verify() {
    const instances = this.#started
    refuseProblems(instances)
    const older = instances.flatMap((one) => [...one.reported('olderWarning'), ...one.reported('olderInHealth')])
    if (older.length > 0) throw new StepFailure(`an older release was reported: ${JSON.stringify(older)}`)
    const times = instances.flatMap((one) => [...one.reported('jobFromNs'), ...one.reported('jobUntilNs')])
    const isOrdered = times.every((time, index) => Number(time) >= Number(times[index - 1] ?? 0))
    if (times.length !== 2 * instances.length || !isOrdered) {
      throw new StepFailure(`the job overlapped or was restarted; it began and ended at ${times} ns`)
    }
    const calls = instances.flatMap((one) => one.reported('answeredBy')).length
    return `${calls} calls, none failed; the job ran on ${instances.length} instances in turn`
  }
}

function refuseProblems(/** @type {Instance[]} */ instances) {
  const problems = instances.flatMap((one) => one.reported('problem'))
  if (problems.length > 0) throw new StepFailure(problems.join('\n'))
}
