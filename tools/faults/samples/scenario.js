// @ts-check
/** The programs that people copy run as three instances, of which one is paused and killed before a deploy. */
import { setTimeout as sleep } from 'node:timers/promises'
import { hasNginx } from '../../harness/nginx.js'
import { withDirectory } from '../../harness/temp-folder.js'
import { withHarness } from '../common/run-harness.js'
import { chromiumPath } from '../visible/cluster.js'
import { Fleet } from './fleet.js'
import { Client, Ledger } from './ledger.js'
import { Load } from './load.js'
import { SAMPLES, createProject } from './samples.js'
import { openSocketIoFront } from './socket-io-front.js'
import { openBrowser } from './tabs.js'
import { openWebFront } from './web-front.js'

const INSTANCES = 3
/** The manual says that the Socket.IO sample suits rooms of dozens. */
const SOCKET_IO_CLIENTS_MAX = 60
const CALM_MS = 3_000
/** With the calm that follows, longer than the ledger waits for late events and for a gap. */
const AFTERMATH_MS = 10_000

/** @typedef {import('./fleet.js').Instance} Instance */
/** @typedef {Awaited<ReturnType<typeof openBrowser>>} Browser */

/**
 * @typedef {object} Front how the load reaches a sample
 * @property {string} [page] the address that a tab opens
 * @property {(instance: Instance) => Promise<void>} untilServing
 * @property {(id: number) => Instance | undefined} senderOf
 * @property {(sender: Instance, id: number) => Promise<boolean>} post resolves to whether it was accepted
 * @property {(client: Client) => () => void} connect returns a function that leaves
 * @property {() => Promise<void>} close
 */

/**
 * @typedef {object} Settings
 * @property {string} sample
 * @property {string} fault
 * @property {number} pause
 * @property {number} clients
 * @property {number} rate
 * @property {string} browser
 */

export const about = 'the samples of the manual serve their clients while another instance is sick'

export const options = {
  sample: { default: 'all', choices: ['all', ...Object.keys(SAMPLES)], about: 'what runs' },
  fault: { default: 'all', choices: ['all', 'pause', 'kill', 'deploy'], about: 'what happens' },
  pause: { default: 15, min: 1, about: 'seconds for which an instance is paused' },
  clients: {
    default: 500,
    min: 15,
    about: `light clients; ${SOCKET_IO_CLIENTS_MAX} at most for Socket.IO`,
  },
  rate: { default: 10, min: 1, about: 'events a second' },
  browser: { default: 'chromium', choices: ['chromium', 'none'], about: 'what opens the pages' },
}

export const variants = [{}]

export function absence() {
  if (process.platform !== 'linux') return 'it needs the loopback addresses of Linux'
  if (!hasNginx) return 'nginx is not installed'
  return chromiumPath() === undefined ? 'chromium is not installed' : undefined
}

/** @param {Settings} settings */
export async function run(settings) {
  const runs = []
  for (const [name, sample] of Object.entries(SAMPLES)) {
    if (!['all', name].includes(settings.sample)) continue
    const { problems, ...figures } = await withDirectory((folder) =>
      runOne(sample, folder, settings),
    )
    console.error(`  ${JSON.stringify({ sample: name, ...figures })}`)
    runs.push({ sample: name, ...figures, problems: problems.map((text) => `${name}: ${text}`) })
  }
  const problems = runs.flatMap((one) => one.problems)
  const totals = { messages: 0, lost: 0, duplicated: 0 }
  for (const { messages, lost, duplicated } of runs) {
    totals.messages += messages
    totals.lost += lost
    totals.duplicated += duplicated
  }
  return { ok: problems.length === 0, problems, ...totals, runs }
}

/** @param {import('./samples.js').Sample} sample @param {string} folder @param {Settings} settings */
async function runOne(sample, folder, settings) {
  const { web, promises, isOnOneHost = false } = sample
  createProject(folder)
  const server = await sample.build(folder)
  const ledger = new Ledger(promises)
  const fleet = new Fleet(isOnOneHost)
  const upstreams = await fleet.open()
  const front = web
    ? await openWebFront(web, fleet, upstreams, folder)
    : openSocketIoFront(fleet, folder)
  const load = new Load(front, ledger, settings.rate)
  const browser =
    front.page && settings.browser !== 'none' ? await openBrowser(front.page, fleet) : undefined

  const addInstance = async () => {
    const instance = fleet.start(server)
    await front.untilServing(instance)
    fleet.serving.push(instance)
  }
  /** Opens tabs until each instance has one. nginx takes them in turn. @param {Browser} browser */
  const addTabs = async ({ openTab }) => {
    const bare = new Set(fleet.serving)
    while (bare.size > 0) {
      const tab = new Client('tab')
      ledger.clients.push(tab)
      await openTab(tab)
      bare.delete(/** @type {Instance} */ (tab.streams[0]?.instance))
    }
  }
  /** @type {Record<string, (sick: Instance) => Promise<void>>} */
  const faults = {
    async pause(sick) {
      const paused = fleet.pause(sick, settings.pause * 1_000)
      const latecomers = Array.from({ length: browser ? INSTANCES : 0 }, () => new Client('tab'))
      ledger.clients.push(...latecomers)
      await Promise.all([paused, ...latecomers.map((tab) => browser?.openTab(tab))])
      await sleep(AFTERMATH_MS)
    },
    async kill(sick) {
      await fleet.end(sick, 'SIGKILL')
      await sleep(AFTERMATH_MS)
      await addInstance()
    },
    async deploy() {
      for (const old of [...fleet.serving]) {
        await addInstance()
        await fleet.end(old, 'SIGTERM')
      }
      await sleep(CALM_MS)
    },
  }

  try {
    await withHarness(
      120 + settings.pause,
      async (/** @type {{ advance(step: string): void }} */ harness) => {
        for (let count = 0; count < INSTANCES; count++) await addInstance()
        if (browser) await addTabs(browser)
        await load.addClients(
          web ? settings.clients : Math.min(settings.clients, SOCKET_IO_CLIENTS_MAX),
        )
        const sick = /** @type {Instance} */ (fleet.serving[0])
        for (const [name, cause] of Object.entries(faults)) {
          if (!['all', name].includes(settings.fault)) continue
          await sleep(CALM_MS)
          harness.advance(`the calm before the ${name}`)
          ledger.periods.push({ name, fromMs: Date.now() })
          await cause(sick)
          ledger.compareValues(Date.now())
        }
        await load.finish()
      },
    )
    const { problems, ...figures } = ledger.audit()
    return { ...figures, problems: [...fleet.problems, ...(browser?.problems ?? []), ...problems] }
  } finally {
    load.stop()
    await Promise.all([browser?.close(), front.close(), fleet.close()])
  }
}
