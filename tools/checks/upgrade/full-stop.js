// @ts-check
/** `joinCluster` on NATS, where the upgrade from the release and the rollback need a full stop. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { natsAbsence, startNats } from '../../harness/nats.js'
import { Program } from '../../harness/program.js'
import { StepFailure, StepSkipped } from '../steps.js'
import { Instance, Instances } from './instances.js'
import { FULL_STOP, SETUP_MS, expectReportUntilClosed } from './older-peer.js'
import { THIS_BUILD } from './releases.js'

/** How long a dashboard stays connected: long enough for a heartbeat, and for its first queries. */
const DASHBOARD_MS = 4_000
const DASHBOARD_TIMEOUT_MS = 60_000

/**
 * @typedef {object} Site
 * @property {Instances} instances
 * @property {string} release
 * @property {string} cluster
 * @property {string} url of the server
 */

/**
 * @param {string} release
 * @returns {Promise<string>} a summary
 */
export async function upgradeInstancesOnNats(release) {
  const absence = natsAbsence()
  if (absence !== undefined) throw new StepSkipped(absence)
  const server = await startNats()
  const { url } = server
  /** @type {<T>(cluster: string, run: (site: Site) => Promise<T>) => Promise<T>} */
  const inCluster = (cluster, run) => {
    console.error(`        joined-nats: case "${cluster}" …`)
    const instances = new Instances({ cluster, nats: { servers: [url] } })
    return run({ instances, release, cluster, url }).finally(() => instances.kill())
  }
  try {
    const summary = await inCluster('full-stop', upgradeAndReturn)
    await inCluster('paused', meetPausedInstance)
    await inCluster('dashboard', joinBesideDashboard)
    await inCluster('late', meetLateInstance)
    return `${summary}; an early instance was refused, a paused and a late one were reported`
  } finally {
    await server.close()
  }
}

/** This build is refused until the release has stopped. Then the release returns. @param {Site} site */
async function upgradeAndReturn({ instances, release }) {
  for (const build of [release, THIS_BUILD, release]) {
    for (let count = 0; count < 3; count++) await instances.add(build)
    if (build === release) await expectRefusal(instances)
    await instances.removeAll()
  }
  return instances.verify()
}

/** Starts this build beside instances of the release, which must go on working. */
async function expectRefusal(/** @type {Instances} */ instances) {
  const newcomer = new Instance(THIS_BUILD, { options: instances.options })
  try {
    const outcome = await Promise.race([newcomer.first('refusal'), newcomer.first('pid')])
    if (typeof outcome !== 'string') throw new StepFailure('an instance has joined the release')
    const pids = instances.running.flatMap((one) => one.reported('pid'))
    const namesPid = pids.some((pid) => outcome.includes(`node ${pid} `))
    if (!namesPid || !outcome.includes(FULL_STOP))
      throw new StepFailure(`the refusal must name the step and one of ${pids}: ${outcome}`)
    await newcomer.close()
  } finally {
    await newcomer.program.kill()
  }
  await instances.exchange()
}

/** A paused instance cannot be heard, so this build joins, and meets it later. @param {Site} site */
async function meetPausedInstance({ instances, release }) {
  const older = new Instance(release, { options: instances.options })
  try {
    await older.first('jobFromNs')
    older.program.child.kill('SIGSTOP')
    await instances.add(THIS_BUILD)
    older.program.child.kill('SIGCONT')
    await expectReportUntilClosed(instances.running, older)
    await instances.exchange()
  } finally {
    await older.program.kill()
  }
}

/** The release refuses no cluster, so the running instances must report it. @param {Site} site */
async function meetLateInstance({ instances, release }) {
  for (let count = 0; count < 2; count++) await instances.add(THIS_BUILD)
  const older = new Instance(release, { options: instances.options, setupMs: SETUP_MS })
  try {
    await expectReportUntilClosed(instances.running, older)
    await instances.exchange()
  } finally {
    await older.program.kill()
  }
}

/** A dashboard of the release is not reported, and keeps no instance out. @param {Site} site */
async function joinBesideDashboard({ instances, release, cluster, url }) {
  await instances.add(THIS_BUILD)
  const args = ['dashboard', `join+nats:${cluster}`, '--port', '0', '--json']
  const dashboard = new Program([process.execPath, join(release, 'dist/cli/main.js'), ...args], {
    env: { ...process.env, RX_CLUSTER_NATS_SERVERS: url },
    timeout: DASHBOARD_TIMEOUT_MS,
    killSignal: 'SIGKILL',
  })
  try {
    await dashboard.nextLine()
    await instances.add(THIS_BUILD)
    for (const instance of instances.running) await instance.reaches('clients', 1)
    await sleep(DASHBOARD_MS)
    await instances.removeAll()
  } finally {
    await dashboard.kill()
  }
  instances.verify()
}
