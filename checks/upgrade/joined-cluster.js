// @ts-check
/** A rolling update of `joinCluster` instances from a release to this build, and back. */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { natsAbsence, startNats } from '../../harness/nats.js'
import { freePortRange } from '../../harness/port-range.js'
import { Program } from '../../harness/program.js'
import { StepFailure, StepSkipped } from '../steps.js'
import { THIS_BUILD } from './releases.js'

const PROGRAM = fileURLToPath(new URL('joined-process.js', import.meta.url))
const PORT_COUNT = 8
const TIMEOUT_MS = 180_000
/** How long both builds run together on NATS: an instance whose heartbeats are ignored is lost by then. */
const MIXED_ON_NATS_MS = 15_000

/** One process, and what it has reported. */
class Instance {
  /** @param {string} build @param {object} options of `joinCluster` */
  constructor(build, options) {
    const command = [process.execPath, PROGRAM, JSON.stringify({ build, options })]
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

/**
 * @param {string} release the build that the cluster starts with
 * @param {'tcp' | 'tls'} scheme
 * @returns {Promise<string>} a summary
 */
export async function upgradeJoinedCluster(release, scheme) {
  const options = {
    cluster: `upgrade-${scheme}`,
    host: '127.0.0.1',
    port: await freePortRange(PORT_COUNT),
    portCount: PORT_COUNT,
    scheme,
    clusterSecret: `rxcs1_${randomBytes(32).toString('base64url')}`,
  }
  return rollOut(release, options)
}

/**
 * @param {string} release the build that the cluster starts with
 * @returns {Promise<string>} a summary
 */
export async function upgradeInstancesOnNats(release) {
  const absence = natsAbsence()
  if (absence !== undefined) throw new StepSkipped(absence)
  const server = await startNats()
  const options = { cluster: 'upgrade-nats', nats: { servers: [server.url] } }
  return rollOut(release, options, MIXED_ON_NATS_MS).finally(() => server.close())
}

/**
 * @param {string} release
 * @param {object} options of `joinCluster`
 * @param {number} mixedMs how long the update rests after the first new instance has joined
 */
async function rollOut(release, options, mixedMs = 0) {
  /** @type {Instance[]} */
  const started = []
  /** @type {Instance[]} The running instances, oldest first, which is their order for the job. */
  const running = []
  const add = async (/** @type {string} */ build) => {
    const instance = new Instance(build, options)
    started.push(instance)
    running.push(instance)
    const pids = await Promise.all(running.map((one) => one.first('pid')))
    await Promise.all(running.map((one) => one.exchangeWith(pids)))
  }
  const removeOldest = async () => {
    await running.shift()?.close()
    await running[0]?.first('jobFromNs')
  }
  try {
    for (let count = 0; count < 3; count++) await add(release)
    for (const [index, build] of [THIS_BUILD, THIS_BUILD, THIS_BUILD, release].entries()) {
      await add(build)
      if (index === 0) await sleep(mixedMs)
      refuseProblems(started)
      await removeOldest()
    }
    while (running.length > 0) await removeOldest()
  } finally {
    await Promise.all(running.map(({ program }) => program.kill()))
  }
  return verify(started)
}

function refuseProblems(/** @type {Instance[]} */ instances) {
  const problems = instances.flatMap((one) => one.reported('problem'))
  if (problems.length > 0) throw new StepFailure(problems.join('\n'))
}

/** Each instance must have run the job once, after the one before it had stopped. */
function verify(/** @type {Instance[]} */ instances) {
  refuseProblems(instances)
  const times = instances.flatMap((one) => [...one.reported('jobFromNs'), ...one.reported('jobUntilNs')])
  const isOrdered = times.every((time, index) => Number(time) >= Number(times[index - 1] ?? 0))
  if (times.length !== 2 * instances.length || !isOrdered) {
    throw new StepFailure(`the job overlapped or was restarted; it began and ended at ${times} ns`)
  }
  const calls = instances.flatMap((one) => one.reported('answeredBy')).length
  return `${calls} calls, none failed; the job ran on ${instances.length} instances in turn`
}
