/** The config and the credentials of a cluster on each transport. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { nodeCertificates } from '../../harness/certificates.js'
import { natsAbsence, startNats } from '../../harness/nats.js'
import { freePorts } from '../../harness/ports.js'
import { StepSkipped } from '../steps.js'

/**
 * @typedef {object} Site
 * @property {import('../steps.js').Check} check
 * @property {string} build the release that the cluster starts with
 * @property {string} folder
 * @property {number[]} pids
 */

/**
 * Each writes `cluster.json`, and may return a server that has to be closed.
 *
 * @type {Record<string, (site: Site) => Promise<{ close(): void } | void>>}
 */
export const TRANSPORTS = {
  zeromq: async ({ check, build, folder, pids }) => {
    // Hardened, as nodes with keys are between machines.
    writeConfig(folder, { hardened: true, peers: await peersOnPorts('tcp', pids) })
    const keygen = ['keygen', '--cluster', 'cluster.json', '--dir', 'keys', '--write']
    const main = join(build, 'dist/cli/main.js')
    await check.execute(process.execPath, [main, ...keygen], { cwd: folder })
  },
  tls: async ({ folder, pids }) => {
    const tls = await nodeCertificates(join(folder, 'certificates'), 'default', pids)
    writeConfig(folder, { tls, peers: await peersOnPorts('tls', pids) })
  },
  nats: async ({ folder, pids }) => {
    const absence = natsAbsence()
    if (absence !== undefined) throw new StepSkipped(absence)
    const server = await startNats()
    const peers = pids.map((pid) => ({ pid, endpoint: `nats://node-${pid}` }))
    writeConfig(folder, { nats: { servers: [server.url] }, peers })
    return server
  },
}

/** @param {string} scheme @param {number[]} pids */
async function peersOnPorts(scheme, pids) {
  const ports = await freePorts(pids.length)
  return pids.map((pid, index) => ({ pid, endpoint: `${scheme}://127.0.0.1:${ports[index]}` }))
}

/** @param {string} folder @param {object} config */
function writeConfig(folder, config) {
  writeFileSync(join(folder, 'cluster.json'), JSON.stringify(config))
}
