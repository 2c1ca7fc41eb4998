/** `npm run check:upgrade`: clusters and programs of the previous release work with this build. */
import { deepStrictEqual, ok, strictEqual } from 'node:assert'
import { join } from 'node:path'
import { readOptions } from '../harness/options.js'
import { KEEP, runCheck } from './steps.js'
import { upgradeInstancesOnNats } from './upgrade/full-stop.js'
import { upgradeJoinedCluster } from './upgrade/joined-cluster.js'
import { upgradeNestQueues } from './upgrade/nest-queues.js'
import { meetOlderNodes } from './upgrade/older-peer.js'
import { checkPrograms } from './upgrade/programs.js'
import { PREVIOUS_RELEASE, THIS_BUILD, buildRelease } from './upgrade/releases.js'
import { compileSamples } from './upgrade/samples.js'
import { CLIENT, REPLICAS, StoreCluster } from './upgrade/store-cluster.js'

/**
 * Replaces every process by this build, and then by the release again.
 *
 * @param {StoreCluster} cluster
 * @param {string} release
 * @param {string} transport
 */
async function upgradeUnderTraffic(cluster, release, transport) {
  // On NATS, services, topics and presence do not work between the builds.
  const trafficFile = transport === 'nats' ? 'envelopes.js' : 'traffic.js'
  await cluster.open(release, { transport, trafficFile })
  await cluster.exchange()
  for (const build of [THIS_BUILD, release]) {
    for (const pid of [1, CLIENT, 2, 3]) {
      await cluster.restart(pid, build)
      if (pid !== CLIENT) await cluster.exchange()
      // Both builds lead the mixed group.
      else for (const leader of [1, 3]) await cluster.lead(leader)
    }
  }
}

/**
 * Kills the replicas in turn, and lets the release load the snapshots that this build has written.
 * The mixed group stays at store version 3 until this build leads it.
 */
async function upgradeAndReturn(/** @type {StoreCluster} */ cluster, /** @type {string} */ release) {
  await cluster.open(release)
  await cluster.lead(3)
  await cluster.restart(1, THIS_BUILD, 'SIGKILL')
  await cluster.agree(3)
  await cluster.lead(1)
  await cluster.agree(4)
  for (const pid of [2, 3]) await cluster.restart(pid, THIS_BUILD, 'SIGKILL')
  for (const pid of REPLICAS) await cluster.ask(pid, 'snapshot')
  for (const pid of REPLICAS) await cluster.restart(pid, release)
  await cluster.agree(4)
}

/**
 * Saves the store through the release, which cannot tell when a key expires, and then through this
 * build. Restores the second backup while the release leads.
 */
async function restoreIntoMixedGroup(/** @type {StoreCluster} */ cluster) {
  const valuesAt = async (/** @type {number} */ pid) => (await cluster.ask(pid, 'list')).map(({ value }) => value)
  // Every second write has a `ttlMs`.
  const countExpiring = async () => (await valuesAt(CLIENT)).filter(({ count }) => count % 2 === 1).length
  await cluster.restartIdle(CLIENT, THIS_BUILD)
  const partial = await cluster.ask(CLIENT, 'backup')
  strictEqual(partial.leasedKeys, await countExpiring(), 'the backup miscounts the keys that it left out')

  await cluster.restartIdle(1, THIS_BUILD)
  const { keys, leasedKeys = 0 } = await cluster.ask(1, 'backup')
  ok(leasedKeys < partial.leasedKeys, 'the backup of this build has no expiring keys')
  const values = await valuesAt(1)
  for (const pid of [...REPLICAS, CLIENT]) await cluster.ask(pid, 'stopWatching')
  await cluster.ask(3, 'lead')
  strictEqual((await cluster.ask(1, 'restore')).keys, keys, 'the restore has skipped keys')
  for (const pid of REPLICAS) deepStrictEqual(await valuesAt(pid), values, `the restore has changed values at ${pid}`)
  await cluster.compareHashes()
}

/** @typedef {(check: import('./steps.js').Check, release: string, folder: string) => Promise<string>} Upgrade */

/** @typedef {(cluster: StoreCluster, release: string) => Promise<void>} StoreSteps */

/** @type {(run: StoreSteps, afterWrites?: StoreSteps) => Upgrade} */
const withStore = (run, afterWrites) => async (check, release, folder) => {
  const cluster = new StoreCluster(check, folder)
  try {
    await run(cluster, release)
    const summary = await cluster.verify()
    await afterWrites?.(cluster, release)
    return summary
  } finally {
    cluster.close()
  }
}

/** @type {(transport: string) => Upgrade} */
const underTraffic = (transport) =>
  withStore((cluster, release) => upgradeUnderTraffic(cluster, release, transport))

/** @type {Upgrade} */
async function upgradeNodesOnNats(check, release, folder) {
  const rolled = await underTraffic('nats')(check, release, folder)
  const reported = await meetOlderNodes(check, release, join(folder, 'older-peer'))
  return `${rolled}; ${reported}`
}

/** @type {Record<string, Upgrade>} */
const UPGRADES = {
  'joined-nats': (_, release) => upgradeInstancesOnNats(release),
  zeromq: underTraffic('zeromq'),
  tls: underTraffic('tls'),
  nats: upgradeNodesOnNats,
  rollback: withStore(upgradeAndReturn, restoreIntoMixedGroup),
  'joined-zeromq': (_, release) => upgradeJoinedCluster(release, 'tcp'),
  'joined-tls': (_, release) => upgradeJoinedCluster(release, 'tls'),
  'nest-queues': (_, release) => upgradeNestQueues(release),
}

/** A cluster spends much of its time waiting for elections and paced writes. */
const JOBS_AT_ONCE = 2
const PARTS = [...Object.keys(UPGRADES), 'programs', 'samples']

const USAGE = `Usage: npm run -s check:upgrade -- [options]

Builds ${PREVIOUS_RELEASE} from the git history. Moves three store processes and a client from it to this
build, one at a time, under writes and with keys, and rolls them back. No acknowledged write may be
lost, and no watch may have a gap. Both builds must agree on the store's hash before and after its
move to version 4, and after a restore of expiring keys. A backup through the release must count the
expiring keys that it leaves out.

This runs on ZeroMQ, TLS and NATS. No process may report a malformed packet or message, or an older
release. On ZeroMQ and TLS, every pair of replicas also exchanges requests, refusals, streams, topics,
retained maps, presence and NestJS calls. On NATS, they exchange envelopes and requests by pid.
Events for a NestJS handler with its own queue are routed as in the release, until both ends are upgraded.

A cluster of joinCluster is also replaced and rolled back: one instance at a time on ZeroMQ and TLS,
and with a full stop on NATS. No call may fail, and its job may never run twice.

On NATS, joinCluster must refuse to join the release. A node with topics must report an older peer by
pid, and confirm no message until that peer has closed. The peer is a node of createNode, an instance
that was paused, or one that starts late. A dashboard of the release must not count.

Then compiles the examples and the typed samples of that release against this build, and runs the examples.

Exit code 1 when a step fails.`

const { only, keep, json } = readOptions(USAGE, {
  only: { choices: PARTS, value: 'name', about: `one of: ${PARTS.join(', ')}` },
  keep: KEEP,
}).values
const isChosen = (/** @type {string} */ name) => only === undefined || only === name

await runCheck('check:upgrade', { keep, json }, async (check) => {
  /** @type {(() => Promise<unknown>)[]} */
  const jobs = []
  const chosen = Object.entries(UPGRADES).filter(([name]) => isChosen(name))
  const build = () => buildRelease(check, PREVIOUS_RELEASE)
  const release = chosen.length > 0 ? await check.step(`build ${PREVIOUS_RELEASE}`, build) : undefined
  for (const [name, upgrade] of release === undefined ? [] : chosen) {
    const folder = join(check.directory, name)
    const run = async () => console.error(`        ${name}: ${await upgrade(check, release, folder)}`)
    jobs.push(() => check.step(`from ${PREVIOUS_RELEASE}: ${name}`, run))
  }
  if (isChosen('programs')) jobs.push(() => checkPrograms(check, PREVIOUS_RELEASE))
  if (isChosen('samples')) {
    const compile = () => compileSamples(check, PREVIOUS_RELEASE)
    jobs.push(() => check.step(`${PREVIOUS_RELEASE}: compile the samples`, compile))
  }
  const waiting = jobs.values()
  const runInTurn = async () => {
    for (const job of waiting) await job()
  }
  await Promise.all(Array.from({ length: JOBS_AT_ONCE }, runInTurn))
})
