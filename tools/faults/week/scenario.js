/** An application from the recipes meets the events of a week in production, one after another. */
import { setTimeout as sleep } from 'node:timers/promises'
import { natsAbsence } from '../../harness/nats.js'
import { withDirectory } from '../../harness/temp-folder.js'
import { withHarness } from '../common/run-harness.js'
import { networkAbsence } from '../hosts/network.js'
import { Ledger } from './ledger.js'
import { Site } from './site.js'

/** The operations that an event can hit begin in its own period. */
const BEFORE_MS = 3_000
/** Longer than a round of the search for peers, and the replay after it. */
const AFTER_MS = 10_000
/** With `--busy`, calls may fail for this long after a fault: their timeout of 15 s, and a reconnection. */
const RECOVERY_MS = 20_000
/** The last updates and the close take 15 s in busy instances. Frozen ones must not hold up the audit. */
const FINISH_MS = 90_000
const REPLACED_AFTER_MS = 20_000
const RESETS = 4
const RESET_EVERY_MS = 4_000
/** A node that has changed its NATS server counts as recently cut off alone for this long: `LATE_MS` of the topics. */
const CHANGE_SERVER_MS = 15_000

/** @typedef {import('./site.js').Instance} Instance */
/** @typedef {import('./ledger.js').Period} Period */

/**
 * @typedef {object} Event
 * @property {(site: Site, victim: Instance, period: Period) => Promise<void>} cause
 * @property {boolean} [kills]
 * @property {boolean} [needsWholeAnswers]
 * @property {boolean} [needsNats]
 */

/** @type {Record<string, Event>} */
const EVENTS = {
  deploy: { cause: deploy },
  kill: { cause: (site, victim) => kill(site, victim), kills: true },
  vanish: { cause: vanish, kills: true },
  resets: { cause: resets, needsWholeAnswers: true },
  'stall-30': { cause: (_, victim, period) => stall(victim, period, 30_000) },
  'outage-8': { cause: (site, victim) => outage(site, victim, 8_000) },
  'outage-40': { cause: (site, victim) => outage(site, victim, 40_000) },
  'split-40': { cause: (site) => split(site, 40_000) },
  'no-nats-30': { cause: ({ nats }) => nats.outage(30_000), needsNats: true },
  'lame-duck': { cause: ({ nats }) => nats.restartInTurn(), needsNats: true },
}

export const about = 'Nest, Socket.IO, a topic, a cache and the store meet a deploy, crashes, a stall, outages and a split'

export const options = {
  transport: { default: 'mesh', choices: ['mesh', 'nats'], about: 'how the instances join' },
  event: { default: 'all', choices: ['all', ...Object.keys(EVENTS)], about: 'what happens' },
  busy: { default: false, about: 'turns of 100 ms, 2,500 maps and large replies; no call may fail once it is calm' },
  logs: { default: 'hide', choices: ['hide', 'show'], about: 'whether to print what the instances log' },
}

export const variants = [{}, { busy: true }, ...(natsAbsence() === undefined ? [{ transport: 'nats' }] : [])]

export const absence = networkAbsence

/** @param {{ transport: 'mesh' | 'nats', event: string, busy: boolean, logs: string }} settings */
export async function run({ transport, event, busy, logs }) {
  const possible = Object.keys(EVENTS).filter((name) => transport === 'nats' || !EVENTS[name].needsNats)
  if (event !== 'all' && !possible.includes(event)) throw new Error(`--event ${event} needs --transport nats`)
  const startMs = Date.now()
  const ledger = new Ledger()
  const say = (text) => console.error(`  ${((Date.now() - startMs) / 1_000).toFixed(1)} s: ${text}`)
  const hasFinished = await withDirectory((directory) =>
    withHarness(busy ? 1_000 : 700, async (harness) => {
      const site = new Site(harness, directory, ledger, (line) => logs === 'show' && say(line))
      try {
        await site.open(transport, { busy })
        if (busy) await stayCalm(ledger)
        for (const [index, name] of (event === 'all' ? possible : [event]).entries()) {
          const { cause, kills = false } = EVENTS[name]
          // A Socket.IO request waits 1 s for a broken link, and a busy process needs longer to accept its peers.
          const needsWholeAnswers = !busy && EVENTS[name].needsWholeAnswers === true
          const victim = site.instances[index % site.instances.length]
          /** @type {Period} */
          const period = { name, fromMs: Date.now(), kills, needsWholeAnswers }
          ledger.periods.push(period)
          await sleep(BEFORE_MS)
          say(name)
          const fromMs = Date.now()
          await cause(site, victim, period)
          if (busy) {
            period.troubled = { fromMs, toMs: Date.now() + RECOVERY_MS }
            await sleep(RECOVERY_MS)
          }
          await sleep(AFTER_MS)
          // The next event may clear the caches, which would hide what this one has left stale.
          await site.compareCaches()
        }
        return await Promise.race([finish(site).then(() => true), sleep(FINISH_MS, false, { ref: false })])
      } finally {
        site.close()
      }
    }),
  )
  const { rows, problems } = ledger.audit()
  if (!hasFinished) problems.push(`the instances have not finished within ${FINISH_MS / 1_000} s of the last event`)
  for (const row of rows) console.error(describe(row))
  const messages = rows.reduce((sum, { operations }) => sum + operations, 0)
  const seconds = Math.round((Date.now() - startMs) / 1_000)
  return { ok: problems.length === 0, problems, messages, seconds, rows }
}

/** @param {import('./ledger.js').Row} row @returns {string} */
function describe({ name, operations, symptoms }) {
  const counts = Object.entries(symptoms).map(([label, count]) => `${label} ${count}`)
  return `  ${name.padEnd(10)} ${operations} operations: ${counts.sort().join(', ') || 'no symptom'}`
}

/** Adds a period without a fault. @param {Ledger} ledger */
async function stayCalm(ledger) {
  const rules = { kills: false, needsWholeAnswers: true, troubled: { fromMs: 0, toMs: 0 } }
  ledger.periods.push({ name: 'calm', fromMs: Date.now(), ...rules })
  await sleep(AFTER_MS)
}

/** Ends the load, and then all instances at once. @param {Site} site */
async function finish(site) {
  await Promise.all(site.instances.map(({ child }) => child.ask('stop')))
  await site.instances[0].child.ask('updateAll')
  await sleep(BEFORE_MS)
  await site.compareCaches()
  await Promise.all(site.instances.map((one) => site.end(one, 'SIGTERM')))
}

/** @param {Site} site */
async function deploy(site) {
  for (const old of site.instances.slice()) {
    await site.addTwinOf(old)
    await site.unlist(old)
    await site.end(old, 'SIGTERM')
  }
}

/** @param {Site} site @param {Instance} victim @param {number} [replacedAfterMs] */
async function kill(site, victim, replacedAfterMs = 0) {
  await site.end(victim, 'SIGKILL')
  await sleep(replacedAfterMs)
  await site.unlist(victim)
  await site.addTwinOf(victim)
}

/** @param {Site} site @param {Instance} victim */
async function vanish(site, victim) {
  site.network.unplug(victim.host)
  await kill(site, victim, REPLACED_AFTER_MS)
}

/** @param {Site} site @param {Instance} victim */
async function resets({ network }, { host }) {
  for (let round = 0; round < RESETS; round++) {
    network.reset(host)
    await sleep(RESET_EVERY_MS)
  }
}

/** @param {Instance} victim @param {Period} period @param {number} ms */
async function stall({ child, host }, period, ms) {
  child.stop()
  await sleep(ms)
  period.woken = { name: host.name, atMs: Date.now() }
  child.resume()
}

/** @param {Site} site @param {Instance} victim @param {number} ms */
async function outage({ network }, { host }, ms) {
  network.isolate(host)
  await sleep(ms)
  network.repair()
}

/**
 * Splits the hosts into two zones, each with one instance of each service. The first zone has two members
 * of the store and two NATS servers, and the second has one of each. Both reach the name server.
 *
 * @param {Site} site
 * @param {number} ms
 */
async function split({ network, instances, storeHosts, nats }, ms) {
  const hosts = instances.toSorted((one, other) => one.place - other.place).map(({ host }) => host)
  const firstZone = [...hosts.slice(0, 2), ...storeHosts.slice(0, 2)]
  const secondZone = [...hosts.slice(2), ...storeHosts.slice(2)]
  if (nats) {
    const firstServers = nats.hosts.slice(0, 2)
    const secondServers = nats.hosts.slice(2)
    // Each node first moves to a server of its zone. If it lost its server in the split, it would be cut off alone.
    network.refuse(firstZone, secondServers)
    network.refuse(secondZone, firstServers)
    await sleep(CHANGE_SERVER_MS)
    // A route whose packets were dropped can take 30 s to return, whereas a refused one is dialled every second.
    network.refuse(firstServers, secondServers)
  } else {
    network.split(firstZone, secondZone)
  }
  await sleep(ms)
  network.repair()
}
