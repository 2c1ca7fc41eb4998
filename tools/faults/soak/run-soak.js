/** Runs a cluster under load and faults, and accounts for every envelope. */
import { FAULT_KINDS, planFaults } from './fault-kinds.js'
import { Cluster } from './cluster.js'
import { Audit } from './audit.js'
import { setTimeout as sleep } from 'node:timers/promises'
import { withDirectory } from '../../harness/temp-folder.js'
import { withHarness } from '../common/run-harness.js'
import { secretOfRun } from '../common/transport.js'

const PROGRESS_MS = 5_000
const JOURNAL_MS = 200
/** Of a link with an envelope that took longer, the last events are shown. */
const SLOW_MS = 10_000
const SAMPLE_MS = 1_000
/** Two minutes are for a busy machine. */
const READY_MS = 120_000
const SETTLE_MS = 120_000

/**
 * @param settings `minutes`, `seed`, `processes`, `rate` (messages per second of all), `everyMs`
 *   (between two faults)
 * @param interrupted an `AbortSignal`: ends the load early
 * @param log called with lines of progress
 * @returns the totals of the audit, the problems, the samples and the faults
 */
export async function runSoak(settings, interrupted, log) {
  const audit = new Audit()
  const soak = new Soak(settings, audit, interrupted, log)
  try {
    const limitSeconds = settings.minutes * 60 + (2 * READY_MS + SETTLE_MS) / 1_000 + 60
    await withDirectory((directory) =>
      withHarness(limitSeconds, (harness) => soak.run(harness, directory)),
    )
  } catch (error) {
    audit.report(error.message)
  }
  return soak.result()
}

class Soak {
  #settings
  #audit
  #interrupted
  #log
  #cluster
  #startMs = Date.now()
  #faults = []
  #samples = []
  #isOver = false
  #seconds = 0

  constructor(settings, audit, interrupted, log) {
    this.#settings = settings
    this.#audit = audit
    this.#interrupted = interrupted
    this.#log = log
  }

  async run(harness, directory) {
    const { processes, seed, rate, minutes, hardened } = this.#settings
    const pids = Array.from({ length: processes }, (_, index) => index + 1)
    const clusterSecret = secretOfRun()
    const common = { cluster: 'soak', clusterSecret, hardened, seed, startMs: this.#startMs }
    const cluster = new Cluster(harness, this.#audit, directory, pids, common)
    this.#cluster = cluster
    await cluster.start(READY_MS)
    const fromMs = this.#now()
    const timers = [
      setInterval(() => cluster.readJournals(), JOURNAL_MS),
      setInterval(() => this.#progress(), PROGRESS_MS),
    ]
    for (const member of cluster.members.values()) void this.#observe(member)
    try {
      cluster.setRate(rate)
      await this.#injectFaults(pids, fromMs + minutes * 60_000)
      cluster.setRate(0)
      this.#seconds = (this.#now() - fromMs) / 1_000
      this.#log('no more faults: waits until every envelope is settled')
      await cluster.ready(READY_MS)
      await cluster.askAll('settle', { timeoutMs: SETTLE_MS })
      this.#isOver = true
      await cluster.close()
    } finally {
      this.#isOver = true
      for (const timer of timers) clearInterval(timer)
    }
  }

  result() {
    const totals = this.#audit.close()
    const minutes = Math.round(this.#seconds / 0.6) / 100
    const perSecond = Math.round(totals.sent / Math.max(1, this.#seconds))
    const { problems } = this.#audit
    return { minutes, ...totals, perSecond, problems, samples: this.#samples, faults: this.#faults }
  }

  /** Begins a fault every `everyMs`; one member has one at a time. */
  async #injectFaults(pids, endMs) {
    const { everyMs, seed } = this.#settings
    const running = new Map(pids.map((pid) => [pid, Promise.resolve()]))
    let nextMs = this.#now()
    for (const { kind, pid, ms } of planFaults(seed, pids)) {
      nextMs += everyMs
      await this.#wait(Math.min(nextMs, endMs) - this.#now())
      if (this.#interrupted.aborted || this.#now() >= endMs) break
      running.set(
        pid,
        running.get(pid).then(() => this.#inject(kind, pid, ms)),
      )
    }
    await Promise.all(running.values())
  }

  async #inject(kind, pid, ms) {
    const fault = { kind, pid, startMs: this.#now(), endMs: undefined }
    this.#faults.push(fault)
    const end = this.#audit.fault(kind, pid, fault.startMs)
    await FAULT_KINDS[kind].run(this.#cluster.members.get(pid), ms)
    fault.endMs = this.#now()
    end(fault.endMs)
  }

  /** Asks a node for its memory and the delay of its event loop again and again. */
  async #observe(member) {
    while (!this.#isOver) {
      await sleep(SAMPLE_MS)
      // One that is killed meanwhile does not answer.
      const sample = await member.child?.ask('sample').catch(() => undefined)
      if (sample === undefined) continue
      const { violations, ...figures } = sample
      this.#samples.push({ pid: member.pid, incarnation: member.incarnation, ...figures })
      if (violations > 0)
        this.#audit.report(`node ${member.pid}: sent is not delivered + dead + inFlight`)
    }
  }

  #progress() {
    const since = this.#now() - PROGRESS_MS
    const latest = this.#samples.slice(this.#samples.findLastIndex(({ atMs }) => atMs < since) + 1)
    const worst = latest.toSorted((a, b) => b.loopDelayMs - a.loopDelayMs)[0]
    const lag = worst && `${Math.round(worst.loopDelayMs)} ms (node ${worst.pid})`
    const active = this.#faults
      .filter(({ endMs = Infinity }) => endMs >= since)
      .map(({ kind, pid }) => `${kind} ${pid}`)
    const slowest = latest
      .map(({ pid, slowest: { from, ms } }) => ({ ms, from, to: pid }))
      .toSorted((a, b) => b.ms - a.ms)[0]
    const route = slowest?.ms ? `${slowest.ms} ms (${slowest.from} to ${slowest.to})` : '-'
    const { delivered, wrong } = this.#audit
    const perSecond = Math.round((delivered - this.#before) / (PROGRESS_MS / 1_000))
    this.#before = delivered
    const rss = Math.round(Math.max(0, ...latest.map(({ rssMb }) => rssMb)))
    this.#log(
      [
        `${Math.round(this.#now() / 1_000)} s`.padStart(6),
        `${perSecond.toLocaleString('en-US')}/s`.padStart(9),
        `loop ${lag ?? '-'}`.padEnd(20),
        `slowest ${route}`.padEnd(28),
        `${rss} MiB`.padStart(7),
        `wrong ${wrong}`,
        active.join(', '),
      ].join('  '),
    )
    if (slowest?.ms > SLOW_MS)
      for (const line of this.#audit.linkEvents(slowest.from, slowest.to)) this.#log(line)
  }

  #before = 0

  #now() {
    return Date.now() - this.#startMs
  }

  async #wait(ms) {
    await sleep(ms, undefined, { signal: this.#interrupted }).catch(() => undefined)
  }
}
