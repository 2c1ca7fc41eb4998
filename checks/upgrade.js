/** `npm run check:upgrade`: clusters and programs of earlier releases work with this build. */
import { join } from 'node:path'
import { readOptions } from '../harness/options.js'
import { KEEP, runCheck } from './steps.js'
import { checkPrograms } from './upgrade/programs.js'
import {
  FLOW_RELEASE,
  RELEASES,
  STORE_RELEASE,
  THIS_BUILD,
  buildRelease,
} from './upgrade/releases.js'
import { CLIENT, REPLICAS, StoreCluster } from './upgrade/store-cluster.js'
import { TRANSPORTS } from './upgrade/transports.js'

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
  await cluster.open(release, { transport, hasTraffic: true })
  await cluster.exchange()
  for (const pid of [1, CLIENT, 2, 3]) {
    await cluster.restart(pid, THIS_BUILD)
    if (pid !== CLIENT) await cluster.exchange()
    // Both builds lead the mixed group.
    else for (const leader of [1, 3]) await cluster.lead(leader)
  }
}

/** A cluster spends much of its time waiting for elections and paced writes. */
const JOBS_AT_ONCE = 2
const LATER_ROLLBACK = `rollback-${FLOW_RELEASE}`
const PARTS = [...Object.keys(SCENARIOS), ...Object.keys(TRANSPORTS), LATER_ROLLBACK, 'programs']

const USAGE = `Usage: npm run -s check:upgrade -- [options]

Builds ${STORE_RELEASE} from the git history. Moves three store processes and a client from that build
to this one, one at a time, under writes and with keys. No acknowledged write may be lost, and no
watch may have a gap. A rollback must work until all replicas are upgraded, and be refused after.

Does the same from ${FLOW_RELEASE} on ZeroMQ, TLS and NATS, with the rollback on ZeroMQ only. During the
upgrades, every pair of replicas also exchanges requests, refusals, streams, topics, presence and
NestJS calls. No process may report a malformed packet or message.

Then compiles and runs the examples of each release against this build.

Exit code 1 when a step fails.`

const { only, keep, json } = readOptions(USAGE, {
  only: { choices: PARTS, value: 'name', about: `one of: ${PARTS.join(', ')}` },
  keep: KEEP,
}).values
const parts = only === undefined ? PARTS : [only]

await runCheck('check:upgrade', { keep, json }, async (check) => {
  /**
   * @param {string} commit
   * @param {string[]} names
   * @param {(cluster: StoreCluster, release: string, name: string) => Promise<void>} run
   * @returns a job for each chosen name
   */
  const upgradesFrom = async (commit, names, run) => {
    const chosen = names.filter((name) => parts.includes(name))
    if (chosen.length === 0) return []
    const release = await check.step(`build ${commit}`, () => buildRelease(check, commit))
    if (release === undefined) return []
    return chosen.map(
      (name) => () =>
        check.step(`from ${commit}: ${name}`, async () => {
          const cluster = new StoreCluster(check, join(check.directory, name))
          try {
            await run(cluster, release, name)
            console.error(`        ${name}: ${await cluster.verify()}`)
          } finally {
            cluster.close()
          }
        }),
    )
  }
  const earlier = await upgradesFrom(
    STORE_RELEASE,
    Object.keys(SCENARIOS),
    async (cluster, release, name) => {
      await cluster.open(release)
      await SCENARIOS[name](cluster, release)
    },
  )
  const later = await upgradesFrom(
    FLOW_RELEASE,
    [...Object.keys(TRANSPORTS), LATER_ROLLBACK],
    async (cluster, release, name) => {
      if (name !== LATER_ROLLBACK) return upgradeUnderTraffic(cluster, release, name)
      await cluster.open(release)
      await SCENARIOS.rollback(cluster, release, true)
    },
  )
  const programs = parts.includes('programs')
    ? RELEASES.map((commit) => () => checkPrograms(check, commit))
    : []
  // The longest come first.
  const jobs = [...later, ...programs.toReversed(), ...earlier.toReversed()].values()
  const runInTurn = async () => {
    for (const job of jobs) await job()
  }
  await Promise.all(Array.from({ length: JOBS_AT_ONCE }, runInTurn))
})
