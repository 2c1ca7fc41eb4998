// @ts-check
/** NestJS handlers with their own `queue`, between a release and this build. */
import { deepStrictEqual } from 'node:assert'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { lastValueFrom } from 'rxjs'
import { freePorts } from '../../harness/ports.js'
import { THIS_BUILD } from './releases.js'

const EVENTS = 12
/** How long a fan-out event, which nothing confirms, may take on loopback. */
const SETTLE_MS = 2_000

/** @param {string} build @param {string} entry */
const load = (build, entry) => import(pathToFileURL(join(build, `dist/${entry}.js`)).href)

/**
 * Emits events from a client of the first build to servers of the others, which share a queue.
 *
 * @param {string[]} builds
 * @param {boolean} fanOut the servers' option
 * @returns {Promise<number>} how often each event has run
 */
async function runsPerEvent(builds, fanOut) {
  const ports = await freePorts(builds.length)
  const peers = ports.map((port, pid) => ({ pid, endpoint: `tcp://127.0.0.1:${port}` }))
  const nodes = await Promise.all(builds.map(async (build, pid) => (await load(build, 'index')).createNode({ peers }, pid)))
  const [{ ClusterClient }, ...serving] = await Promise.all(builds.map((build) => load(build, 'nestjs')))
  let runs = 0
  try {
    await Promise.all(nodes.map((node) => lastValueFrom(node.ready())))
    for (const [index, { ClusterServer }] of serving.entries()) {
      const server = new ClusterServer({ node: nodes[index + 1], service: 'billing', fanOut })
      server.addHandler('order.*', async () => void runs++, true, { queue: 'invoices' })
      await promisify(server.listen).call(server)
    }
    const client = new ClusterClient({ node: nodes[0] })
    for (let id = 0; id < EVENTS; id++) await lastValueFrom(client.emit('order.paid', id))
    await sleep(SETTLE_MS)
    return runs / EVENTS
  } finally {
    await Promise.all(nodes.map((node) => node.close()))
  }
}

/**
 * Until both ends are upgraded, events are routed as the release routes them.
 *
 * @param {string} release
 * @returns {Promise<string>} a summary
 */
export async function upgradeNestQueues(release) {
  const cases = {
    'an older client': { builds: [release, THIS_BUILD, THIS_BUILD], runs: [1, 2] },
    'an older server': { builds: [THIS_BUILD, THIS_BUILD, release], runs: [1, 2] },
    'this build alone': { builds: [THIS_BUILD, THIS_BUILD, THIS_BUILD], runs: [1, 1] },
  }
  for (const [name, { builds, runs }] of Object.entries(cases)) {
    const found = [await runsPerEvent(builds, false), await runsPerEvent(builds, true)]
    deepStrictEqual({ [name]: found }, { [name]: runs })
  }
  return `no event was lost or repeated with ${Object.keys(cases).join(', ')}`
}
