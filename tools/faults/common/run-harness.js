/** The children and proxies of one run: it has a time limit, and leaves nothing behind. */
import { Child, withDescriptors } from '../../harness/child.js'
import { openProxy } from './proxy.js'

/** How long a child has to report its state when a run has failed. */
const REPORT_TIMEOUT_MS = 1_000

/** The time limit of every run in seconds; undefined: each has its own. */
let limit

/** Sets the time limit of every run. */
export function limitTo(seconds) {
  limit = seconds
}

/**
 * Runs `work` with a harness, and ends its children and proxies in any case.
 *
 * @param defaultSeconds the time limit, which `harness.advance()` restarts. Its error has the state
 *   of each child
 * @returns the result of `work`
 */
export async function withHarness(defaultSeconds, work) {
  const seconds = limit ?? defaultSeconds
  let timer
  let problem = `not finished after ${seconds} s`
  const harness = new RunHarness((step) => {
    problem = `no progress for ${seconds} s after "${step}"`
    timer?.refresh()
  })
  const timedOut = new Promise((_, reject) => {
    timer = setTimeout(async () => {
      reject(new Error(`${problem}\n${await harness.describe()}`))
    }, seconds * 1_000)
  })
  try {
    return await Promise.race([work(harness), harness.failed, timedOut])
  } finally {
    clearTimeout(timer)
    timer = undefined
    await harness.end()
  }
}

class RunHarness {
  /** Rejects when a child ends unexpectedly. */
  failed
  /** Restarts the time limit, so that a slow run fails only if it is stuck. It takes the finished step. */
  advance
  #children = new Set()
  #proxies = []
  #fail

  constructor(advance) {
    this.advance = advance
    this.failed = new Promise((_, reject) => (this.#fail = reject))
    this.failed.catch(() => undefined)
  }

  /**
   * Starts a child.
   *
   * @param file its program, as a path in `tools/faults/`
   * @param descriptors how many it may open; by default as many as this process
   * @param command runs the child, such as `ip netns exec NAME`
   * @returns it once it is ready
   */
  async start(name, file, settings, descriptors, command = []) {
    const through = descriptors === undefined ? command : withDescriptors(descriptors)
    const options = { settings, through, onUnexpectedEnd: this.#fail }
    const child = new Child(name, new URL(`../${file}`, import.meta.url), options)
    this.#children.add(child)
    void child.ended.then(() => this.#children.delete(child))
    return Object.assign(child, { hello: await child.hello })
  }

  /** Opens a proxy to a port. */
  async proxy(targetPort) {
    const proxy = await openProxy(targetPort)
    this.#proxies.push(proxy)
    return proxy
  }

  /** The state of each child that still answers. */
  async describe() {
    const lines = [...this.#children].map(async (child) => {
      const silence = new Promise((resolve) =>
        setTimeout(resolve, REPORT_TIMEOUT_MS, 'does not answer'),
      )
      const answer = child.ask('report')
      const report = await Promise.race([answer, silence]).catch(({ message }) => message)
      const lengths = (_, value) => (Array.isArray(value) ? value.length : value)
      return `${child.name}: ${JSON.stringify(report, lengths)}`
    })
    return (await Promise.all(lines)).join('\n')
  }

  /** Kills all children and closes all proxies. */
  async end() {
    await Promise.all([...this.#children].map((child) => child.kill()))
    await Promise.all(this.#proxies.map((proxy) => proxy.close()))
  }
}
