/** `npm run check:upgrade`: clusters and programs of earlier releases work with this build. */
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { parseOrExit, runCheck } from './steps.js'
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

const LATER_ROLLBACK = `rollback-${FLOW_RELEASE}`
const PARTS = [...Object.keys(SCENARIOS), ...Object.keys(TRANSPORTS), LATER_ROLLBACK, 'programs']

const HELP = `Usage: npm run -s check:upgrade -- [options]

Builds ${STORE_RELEASE} from the git history. Moves three store processes and a client from that build
to this one, one at a time, under writes and with keys. No acknowledged write may be lost, and no
watch may have a gap. A rollback must work until all replicas are upgraded, and be refused after.

Does the same from ${FLOW_RELEASE} on ZeroMQ, TLS and NATS, with the rollback on ZeroMQ only. During the
upgrades, every pair of replicas also exchanges requests, refusals, streams, topics, presence and
NestJS calls. No process may report a malformed packet or message.

Then compiles and runs the examples of each release against this build.

  --only <name>   one of: ${PARTS.join(', ')}
  --keep          keep the temporary folder
  --json          end with one JSON object on the last line
  --help          this text

Exit code 1 when a step fails.`

const { only, keep, json } = parseOrExit(() => {
  const parsed = parseArgs({
    options: {
      only: { type: 'string' },
      keep: { type: 'boolean', default: false },
      json: { type: 'boolean', default: false },
      help: { type: 'boolean', short: 'h', default: false },
    },
  })
  const name = parsed.values.only
  if (name !== undefined && !PARTS.includes(name)) throw new Error(`unknown part "${name}"`)
  return parsed
}, HELP)
const parts = only === undefined ? PARTS : [only]

await runCheck('check:upgrade', { keep, json }, async (check) => {
  /**
   * @param {string} commit
   * @param {string[]} names
   * @param {(cluster: StoreCluster, release: string, name: string) => Promise<void>} run
   */
  const upgradeFrom = async (commit, names, run) => {
    const chosen = names.filter((name) => parts.includes(name))
    if (chosen.length === 0) return
    const release = await check.step(`build ${commit}`, () => buildRelease(check, commit))
    if (release === undefined) return
    for (const name of chosen) {
      await check.step(`from ${commit}: ${name}`, async () => {
        const cluster = new StoreCluster(check, join(check.directory, name))
        try {
          await run(cluster, release, name)
          console.error(`        ${await cluster.verify()}`)
        } finally {
          cluster.close()
        }
      })
    }
  }
  await upgradeFrom(STORE_RELEASE, Object.keys(SCENARIOS), async (cluster, release, name) => {
    await cluster.open(release)
    await SCENARIOS[name](cluster, release)
  })
  const later = [...Object.keys(TRANSPORTS), LATER_ROLLBACK]
  await upgradeFrom(FLOW_RELEASE, later, async (cluster, release, name) => {
    if (name !== LATER_ROLLBACK) return upgradeUnderTraffic(cluster, release, name)
    await cluster.open(release)
    await SCENARIOS.rollback(cluster, release, true)
  })
  if (parts.includes('programs')) for (const commit of RELEASES) await checkPrograms(check, commit)
})
