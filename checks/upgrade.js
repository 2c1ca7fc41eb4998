/** `npm run check:upgrade`: clusters and programs of earlier releases work with this build. */
import { join } from 'node:path'
import { readOptions } from '../harness/options.js'
import { KEEP, runCheck } from './steps.js'
import { upgradeInstancesOnNats, upgradeJoinedCluster } from './upgrade/joined-cluster.js'
import { checkPrograms } from './upgrade/programs.js'
import {
  FLOW_RELEASE,
  JOIN_RELEASE,
  LATEST_RELEASE,
  MAP_RELEASE,
  NATS_JOIN_RELEASE,
  RELEASES,
  RETAIN_RELEASE,
  SINCE_MAPS,
  STORE_3_RELEASE,
  STORE_RELEASE,
  THIS_BUILD,
  buildRelease,
  releasesSince,
} from './upgrade/releases.js'
import { compileSamples } from './upgrade/samples.js'
import { CLIENT, REPLICAS, StoreCluster } from './upgrade/store-cluster.js'
import { TRANSPORTS } from './upgrade/transports.js'

const WEEK_MS = 7 * 86_400_000

/**
 * Each scenario gets a fresh cluster that runs the release, under writes, and is verified after.
 *
 * @type {Record<string, (cluster: StoreCluster, release: string, opensFolder?: boolean) => Promise<void>>}
 */
const SCENARIOS = {
  'replicas-first': async (cluster) => {
    for (const pid of REPLICAS) {
      await cluster.restart(pid, THIS_BUILD)
      // Both builds lead the mixed group.
      await cluster.lead(pid)
      await cluster.lead(3)
    }
    await cluster.restart(CLIENT, THIS_BUILD)
  },
  'client-first': async (cluster) => {
    for (const pid of [CLIENT, ...REPLICAS]) await cluster.restart(pid, THIS_BUILD, 'SIGKILL')
  },
  rollback: async (cluster, release, opensFolder) => {
    // While one member runs the release, the others can return to it, snapshots included.
    for (const pid of [1, 2]) await cluster.restart(pid, THIS_BUILD)
    await cluster.lead(1)
    await cluster.ask(1, 'snapshot')
    await cluster.expectAnswer(1, 'deletePrefix', 'NOT_READY')
    await cluster.restart(1, release)
    await cluster.lead(1)
    for (const pid of [1, 3]) await cluster.restart(pid, THIS_BUILD)
    await cluster.awaitFormat(2)
    await cluster.awaitVersion3(3)
    // From the version entry on, the release neither opens a folder nor joins with an empty one.
    await cluster.stop(3)
    await cluster.expectRefusal(3, release, { opensFolder })
    if (opensFolder) {
      // The attempt must not cost the folder.
      cluster.start(3, THIS_BUILD)
      await cluster.progress()
      await cluster.stop(3)
    }
    await cluster.expectNoJoin(3, release, { opensFolder })
    cluster.start(3, THIS_BUILD)
    await cluster.awaitFolder(3)
    await cluster.expectAnswer(1, 'addThird', 'done')
    await cluster.progress()
  },
}

/** @param {StoreCluster} cluster @param {string} release @param {string} transport */
async function upgradeUnderTraffic(cluster, release, transport) {
  const hasMaps = SINCE_MAPS.some((commit) => release.endsWith(commit))
  const retains = hasMaps || release.endsWith(RETAIN_RELEASE)
  await cluster.open(release, { transport, hasTraffic: true, retains, hasMaps })
  await cluster.exchange()
  for (const pid of [1, CLIENT, 2, 3]) {
    await cluster.restart(pid, THIS_BUILD)
    if (pid !== CLIENT) await cluster.exchange()
    // Both builds lead the mixed group.
    else for (const leader of [1, 3]) await cluster.lead(leader)
  }
}

/** With the default limits, the store keeps the release's version, so even the last replica can return to it. */
async function upgradeAndReturn(/** @type {StoreCluster} */ cluster, /** @type {string} */ release) {
  await cluster.open(release)
  for (const pid of REPLICAS) await cluster.restart(pid, THIS_BUILD, 'SIGKILL')
  for (const pid of REPLICAS) await cluster.ask(pid, 'snapshot')
  for (const pid of REPLICAS) await cluster.restart(pid, release)
}

/**
 * With a raised `maxLeaseMs`, the store moves to version 4 once its last replica is upgraded.
 *
 * @param {StoreCluster} cluster
 * @param {string} release
 */
async function upgradeWithRaisedLimit(cluster, release) {
  await cluster.open(release, { maxLeaseMs: WEEK_MS })
  for (const pid of [1, 2]) await cluster.restart(pid, THIS_BUILD)
  await cluster.lead(1)
  await cluster.ask(1, 'snapshot')
  await cluster.awaitEqualStates(3)
  // The release loads a snapshot that this build has written at version 3.
  await cluster.restart(1, release)
  await cluster.awaitEqualStates(3)
  for (const pid of [1, 3]) await cluster.restart(pid, THIS_BUILD)
  // The client still runs the release.
  await cluster.awaitEqualStates(4)
  await cluster.restart(CLIENT, THIS_BUILD)
  await cluster.ask(3, 'snapshot')
  await cluster.stop(3)
  await cluster.expectRefusal(3, release, { opensFolder: true })
  cluster.start(3, THIS_BUILD)
  await cluster.progress()
  await cluster.awaitEqualStates(4)
}

/** @typedef {(check: import('./steps.js').Check, release: string, folder: string) => Promise<string>} Upgrade */

/** @type {(run: (cluster: StoreCluster, release: string) => Promise<void>) => Upgrade} */
const withStore = (run) => async (check, release, folder) => {
  const cluster = new StoreCluster(check, folder)
  try {
    await run(cluster, release)
    return await cluster.verify()
  } finally {
    cluster.close()
  }
}

/** @type {(name: string, opensFolder?: boolean) => Upgrade} */
const scenario = (name, opensFolder) =>
  withStore(async (cluster, release) => {
    await cluster.open(release)
    await SCENARIOS[name](cluster, release, opensFolder)
  })

const UNDER_TRAFFIC = Object.fromEntries(
  Object.keys(TRANSPORTS).map((name) => [
    name,
    withStore((cluster, release) => upgradeUnderTraffic(cluster, release, name)),
  ]),
)

/** @type {Record<string, Upgrade>} */
const SINCE_JOINING = {
  ...UNDER_TRAFFIC,
  rollback: withStore(upgradeAndReturn),
  'joined-zeromq': (_, release) => upgradeJoinedCluster(release, 'tcp'),
  'joined-tls': (_, release) => upgradeJoinedCluster(release, 'tls'),
}

/** @type {Record<string, Upgrade>} */
const SINCE_NATS_JOINING = { 'joined-nats': (_, release) => upgradeInstancesOnNats(release), ...SINCE_JOINING }

/** @type {Record<string, Record<string, Upgrade>>} By release and name; the longest come first. */
const UPGRADES = {
  ...Object.fromEntries(SINCE_MAPS.toReversed().map((release) => [release, SINCE_JOINING])),
  ...Object.fromEntries(releasesSince(NATS_JOIN_RELEASE).map((release) => [release, SINCE_NATS_JOINING])),
  [STORE_3_RELEASE]: { ...SINCE_NATS_JOINING, 'raised-limit': withStore(upgradeWithRaisedLimit) },
  [RETAIN_RELEASE]: SINCE_JOINING,
  [JOIN_RELEASE]: SINCE_JOINING,
  [FLOW_RELEASE]: { ...UNDER_TRAFFIC, rollback: scenario('rollback', true) },
  [STORE_RELEASE]: Object.fromEntries(Object.keys(SCENARIOS).map((name) => [name, scenario(name)])),
}

/** A cluster spends much of its time waiting for elections and paced writes. */
const JOBS_AT_ONCE = 2
const PARTS = [...new Set(Object.values(UPGRADES).flatMap(Object.keys)), 'programs', 'samples']

const USAGE = `Usage: npm run -s check:upgrade -- [options]

Builds ${Object.keys(UPGRADES).join(', ')} from the git history. Moves three store processes and
a client from each build to this one, one at a time, under writes and with keys. No acknowledged
write may be lost, and no watch may have a gap. A rollback must work until the store has moved to a
version that the release lacks, and be refused after.

From ${FLOW_RELEASE} on, this runs on ZeroMQ, TLS and NATS, and every pair of replicas also exchanges
requests, refusals, streams, topics, presence and NestJS calls. No process may report a malformed
packet or message. From ${JOIN_RELEASE}, a cluster of joinCluster is also replaced and rolled back, over
ZeroMQ and over TLS with the secret. No call may fail, and its job may never run twice.
Its instances also exchange envelopes with headers and transferred bytes.
From ${RETAIN_RELEASE}, the replicas also share a retained topic, whose history must outlive them all.
From ${MAP_RELEASE}, each also follows a retainedMap, which must be complete and show every clearing.
From ${NATS_JOIN_RELEASE}, the cluster of joinCluster is also replaced and rolled back on NATS.
From ${STORE_3_RELEASE}, a store with a raised maxLeaseMs must move to version 4, with equal states at each step.

Then compiles the examples of each release against this build, and runs each distinct one once.
From ${JOIN_RELEASE} on, it also compiles the typed samples of the release's manual.

Exit code 1 when a step fails.`

const { only, from, keep, json } = readOptions(USAGE, {
  only: { choices: PARTS, value: 'name', about: `one of: ${PARTS.join(', ')}` },
  from: {
    choices: ['latest', ...Object.keys(UPGRADES)],
    value: 'commit',
    about: 'upgrade only from this release, or from "latest"; the examples of all releases still run',
  },
  keep: KEEP,
}).values
const isChosen = (/** @type {string} */ name) => only === undefined || only === name

await runCheck('check:upgrade', { keep, json }, async (check) => {
  /** @type {(() => Promise<unknown>)[]} */
  const jobs = []
  for (const commit of from === undefined ? Object.keys(UPGRADES) : [from === 'latest' ? LATEST_RELEASE : from]) {
    const chosen = Object.entries(UPGRADES[commit]).filter(([name]) => isChosen(name))
    if (chosen.length === 0) continue
    const release = await check.step(`build ${commit}`, () => buildRelease(check, commit))
    if (release === undefined) continue
    for (const [name, upgrade] of chosen) {
      const folder = join(check.directory, `${name}-${commit}`)
      const run = async () => console.error(`        ${name}: ${await upgrade(check, release, folder)}`)
      jobs.push(() => check.step(`from ${commit}: ${name}`, run))
    }
  }
  if (isChosen('programs')) {
    jobs.push(...RELEASES.slice(1).toReversed().map((commit) => () => checkPrograms(check, commit)))
  }
  if (isChosen('samples')) {
    for (const commit of releasesSince(JOIN_RELEASE)) {
      jobs.push(() => check.step(`${commit}: compile the samples`, () => compileSamples(check, commit)))
    }
  }
  const waiting = jobs.values()
  const runInTurn = async () => {
    for (const job of waiting) await job()
  }
  await Promise.all(Array.from({ length: JOBS_AT_ONCE }, runInTurn))
  // An example of the first release allows a request only 200 ms, so nothing runs beside it.
  if (isChosen('programs')) await checkPrograms(check, RELEASES[0], 1)
})
