// @ts-check
/** One side of the comparison: a child process that runs simulations with one checkout's library. */
import { Program } from '../../harness/program.js'
import { buildScratchCopy, useOwnAdapters } from './scratch-copy.js'

/** @import { Run } from './compare.js' */

const WORKER = 'test/scenarios/behaviour/worker.js'
/** A run takes seconds. One that takes this long is in an endless loop, even on a busy machine. */
const RUN_MS_MAX = 300_000

export class Side {
  #scratch
  /** @type {Program | undefined} The worker, which the next run starts if there is none. */
  #worker

  constructor(/** @type {string} */ scratch) {
    this.#scratch = scratch
  }

  /**
   * Builds a checkout, and makes sure that the scenarios can run on it. It prefers the adapters of
   * this tree, because those of an older checkout may lack what newer scenarios need.
   *
   * @param {string} checkout
   */
  static async open(checkout) {
    const scratch = await buildScratchCopy(checkout)
    const side = new Side(scratch)
    const probe = { scenario: 'probe', seed: 1, withFrames: true }
    const { failure } = await side.run(probe)
    if (failure === undefined) return side

    const adapters = useOwnAdapters(scratch, checkout).join(' and ')
    const problem = `The scenarios of this tree do not run on ${checkout}: ${failure}`
    if (adapters === '') throw new Error(`${problem}\nIt has no adapters of its own.`)
    const retried = await side.run(probe)
    if (retried.failure !== undefined)
      throw new Error(`${problem}\nWith its own ${adapters}: ${retried.failure}`)
    console.error(`${checkout} has other internals, so it runs with its own ${adapters}.`)
    return side
  }

  /**
   * Runs one simulation. If the worker dies or hangs, that is the failure of this run alone.
   *
   * @param {{ scenario: string, seed: number, withFrames: boolean }} request
   * @returns {Promise<Run>}
   */
  async run(request) {
    const worker = (this.#worker ??= new Program([process.execPath, WORKER], {
      cwd: this.#scratch,
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      serialization: 'advanced',
    }))
    const timer = setTimeout(() => void worker.kill(), RUN_MS_MAX)
    const run = await answerOf(worker, request)
    clearTimeout(timer)
    if (run.failure === undefined) return run
    // A simulation that has failed may leave state behind, so the next run gets a new worker.
    this.#worker = undefined
    await worker.kill()
    return { ...run, failure: run.failure.replaceAll(this.#scratch, '.') }
  }
}

/**
 * Sends a request to a worker, and resolves with its answer, or with a failure if it ends first.
 *
 * @param {Program} worker
 * @param {object} request
 * @returns {Promise<Run>}
 */
function answerOf(worker, request) {
  const { child } = worker
  return new Promise((resolve) => {
    async function onEnd() {
      const failure = `the worker ${worker.describeEnd(await worker.ended)}`
      resolve({ observations: [], failure })
    }
    child.once('close', onEnd)
    child.once('message', (run) => {
      child.off('close', onEnd)
      resolve(/** @type {Run} */ (run))
    })
    // Sending fails if the worker has died since its last answer.
    child.send(request, (error) => error && onEnd())
  })
}
