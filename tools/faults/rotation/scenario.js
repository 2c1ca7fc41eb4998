/**
 * The keys of running nodes are replaced, by the steps of docs/running/transports.md, while messages flow.
 * Then a peer is removed and added again.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { DeliveryLog } from '../common/delivery-log.js'
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { freePort } from '../../harness/ports.js'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { setTimeout as sleep } from 'node:timers/promises'
import { withDirectory } from '../../harness/temp-folder.js'
import { withHarness } from '../common/run-harness.js'

const CLI = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url))
const PIDS = [1, 2, 3]
/** Directed links between them. */
const PAIRS = PIDS.length * (PIDS.length - 1)
const REMOVED_MS_MAX = 1_000
const BACK_MS_MAX = 5_000
/** How long messages flow after each step: longer than the PING of a silent link. */
const STEP_MS = 500

export const about = 'keys are replaced one after another while messages flow'

export const options = {
  rotations: { default: 3, about: 'how many keys are replaced' },
  rate: { default: 1_000, min: 10, about: 'messages per second, between all nodes' },
  outage: { default: 2_000, about: 'milliseconds that a link may be down at a restart' },
}

export const variants = [{}]

export async function run(settings) {
  return withDirectory((directory) =>
    withHarness(60 + 10 * settings.rotations, (harness) =>
      new Rotation(harness, directory, settings).result(),
    ),
  )
}

class Rotation {
  #harness
  #directory
  #config
  #perSecond
  #rotations
  #outageMsMax
  /** By pid: the process, its incarnation, and the file of its secret key. */
  #nodes = new Map()
  /** What each process reported at its end. */
  #reports = []
  #problems = []
  #outages = []
  /** Events of links and sessions after a change of `publicKey` alone. */
  #keyChangeEvents = 0

  constructor(harness, directory, { rotations, rate, outage }) {
    this.#harness = harness
    this.#directory = directory
    this.#config = join(directory, 'cluster.json')
    this.#perSecond = rate / PAIRS
    this.#rotations = rotations
    this.#outageMsMax = outage
  }

  async result() {
    await this.#createCluster()
    const files = PIDS.map((pid) => join(this.#directory, `node-${pid}.key`))
    const children = await Promise.all(PIDS.map((pid, at) => this.#start(pid, files[at])))
    await Promise.all(PIDS.map((pid, at) => this.#open(pid, children[at])))
    await this.#all('ready')
    await this.#all('start')
    await sleep(STEP_MS)
    const startMs = Date.now()
    for (let count = 0; count < this.#rotations; count++)
      await this.#rotate(PIDS[count % PIDS.length], count)
    const rotatedMs = Date.now() - startMs
    const removal = await this.#removeAndAdd(1, 3)
    await this.#all('stop')
    for (const pid of PIDS) await this.#finish(pid)
    const counts = this.#judge()
    const outageMsMax = Math.max(0, ...this.#outages)
    return {
      ...counts,
      outages: this.#outages.length,
      outageMsMax,
      keyChangeEvents: this.#keyChangeEvents,
      ...removal,
      seconds: Math.round(rotatedMs / 100) / 10,
      ok: this.#problems.length === 0,
      problems: this.#problems,
    }
  }

  async #createCluster() {
    const ports = await Promise.all(PIDS.map(() => freePort()))
    const peers = PIDS.map((pid, at) => ({ pid, endpoint: `tcp://127.0.0.1:${ports[at]}` }))
    writeFileSync(this.#config, JSON.stringify({ cluster: 'rotation', peers }))
    await keygen('--cluster', this.#config, '--dir', this.#directory, '--write')
  }

  /** Follows the steps of "Rotating a key" in docs/running/transports.md. */
  async #rotate(pid, count) {
    const file = join(this.#directory, `node-${pid}.${count}.key`)
    const newKey = await keygen('--out', file)
    const { publicKey: oldKey } = this.#peer(pid)
    await this.#setKey(pid, [oldKey, newKey])
    await this.#restart(pid, file)
    await this.#setKey(pid, newKey)
  }

  /** Changes the config of all nodes, and the peers of those that run: nothing else may happen. */
  async #setKey(pid, publicKey) {
    const config = JSON.parse(readFileSync(this.#config, 'utf8'))
    const peers = config.peers.map((peer) => (peer.pid === pid ? { ...peer, publicKey } : peer))
    writeFileSync(this.#config, JSON.stringify({ ...config, peers }))
    const before = await this.#all('log')
    const peer = this.#peer(pid)
    await Promise.all(this.#others(pid).map(({ child }) => child.ask('addPeer', { peer })))
    await sleep(STEP_MS)
    const after = await this.#all('log')
    const events = after.flatMap((log, at) => log.slice(before[at].length))
    const caused = events.filter(({ type }) => type !== 'event-loop-lag')
    this.#keyChangeEvents += caused.length
    this.#check(caused.length === 0, `a change of publicKey caused ${JSON.stringify(caused)}`)
  }

  async #restart(pid, file) {
    const before = await Promise.all(this.#others(pid).map(({ child }) => child.ask('log')))
    // Ready to open the node: what a process takes to start is not up to the node.
    const child = await this.#start(pid, file)
    await this.#finish(pid)
    await this.#open(pid, child)
    await child.ask('ready')
    await child.ask('start')
    await Promise.all(this.#others(pid).map((other) => other.child.ask('ready')))
    await sleep(STEP_MS)
    const after = await Promise.all(this.#others(pid).map((other) => other.child.ask('log')))
    after.forEach((log, at) => {
      const states = log
        .slice(before[at].length)
        .filter(({ type, peer }) => type === 'state' && peer === pid)
      const lost = states.filter(({ state }, index) => state !== 'up' && isUp(states[index - 1]))
      const upMs = states.findLast(({ state }) => state === 'up')?.atMs ?? Infinity
      const outageMs = states.length === 0 ? 0 : upMs - states[0].atMs
      this.#check(lost.length <= 1, `${lost.length} outages of one link at one restart of ${pid}`)
      this.#check(outageMs <= this.#outageMsMax, `a link to ${pid} was down for ${outageMs} ms`)
      this.#outages.push(outageMs)
    })
  }

  /** Removes a peer that goes on sending, and adds it again. */
  async #removeAndAdd(at, pid) {
    const [{ child }, peer] = [this.#nodes.get(at), this.#peer(pid)]
    // What is still on its way to a removed peer becomes dead letters: that is not what is tested.
    await child.ask('silence', { peer: pid, isSilent: true })
    await child.ask('settled', { peer: pid })
    const removedMs = Date.now()
    await child.ask('removePeer', { peer: pid })
    await sleep(REMOVED_MS_MAX + STEP_MS)
    const removedForMs = Math.max(0, (await child.ask('lastFrom', { peer: pid })) - removedMs)
    this.#check(removedForMs <= REMOVED_MS_MAX, `accepted ${removedForMs} ms after the removal`)
    const addedMs = Date.now()
    await child.ask('addPeer', { peer })
    while ((await child.ask('lastFrom', { peer: pid })) < addedMs) {
      if (Date.now() - addedMs > 2 * BACK_MS_MAX) break
      await sleep(10)
    }
    await child.ask('ready')
    const backMs = Date.now() - addedMs
    this.#check(backMs <= BACK_MS_MAX, `back only ${backMs} ms after it was added again`)
    await child.ask('silence', { peer: pid, isSilent: false })
    return { acceptedAfterRemovalMs: removedForMs, backMs }
  }

  /** Compares what was sent, what arrived at any incarnation, and what is dead. */
  #judge() {
    const total = { messages: 0, lost: 0, duplicated: 0, reordered: 0, dead: 0 }
    const logs = new Map(PIDS.map((pid) => [pid, new DeliveryLog()]))
    for (const { pid, received } of this.#reports)
      for (const [sender, sequences] of Object.entries(received))
        for (const sequence of sequences) logs.get(pid).add({ sender, sequence })
    for (const { pid, incarnation, sent, deadLetters } of this.#reports) {
      // The removed peer refuses what was on its way: that is dead, and was not delivered.
      const isRefused = ({ reason, outcome }) =>
        reason === 'peer-removed' || outcome === 'not-delivered'
      const refused = deadLetters.filter(isRefused)
      total.dead += deadLetters.length
      for (const [to, count] of Object.entries(sent)) {
        const log = logs.get(Number(to)).summary(`${pid}.${incarnation}`, count)
        const deadThere = refused.filter((letter) => letter.to === Number(to)).length
        total.messages += count
        total.lost += log.lost - deadThere
        total.duplicated += log.duplicated
        total.reordered += log.reordered
      }
    }
    const { lost, duplicated, reordered } = total
    this.#check(lost === 0, `${lost} lost`)
    this.#check(duplicated + reordered === 0, `${duplicated} duplicated, ${reordered} reordered`)
    return total
  }

  #start(pid, secretKeyFile) {
    const incarnation = this.#incarnationAfter(pid)
    return this.#harness.start(`node ${pid}`, 'rotation/node.js', {
      config: this.#config,
      perSecond: this.#perSecond,
      ...{ pid, secretKeyFile, incarnation },
    })
  }

  async #open(pid, child) {
    await child.ask('open')
    this.#nodes.set(pid, { pid, child, incarnation: this.#incarnationAfter(pid) })
  }

  #incarnationAfter(pid) {
    return (this.#nodes.get(pid)?.incarnation ?? 0) + 1
  }

  async #finish(pid) {
    const { child, incarnation } = this.#nodes.get(pid)
    this.#reports.push({ pid, incarnation, ...(await child.ask('finish')) })
    await child.close()
  }

  #peer(pid) {
    return JSON.parse(readFileSync(this.#config, 'utf8')).peers.find((peer) => peer.pid === pid)
  }

  #others(pid) {
    return [...this.#nodes.values()].filter((node) => node.pid !== pid)
  }

  #all(command) {
    return Promise.all([...this.#nodes.values()].map(({ child }) => child.ask(command)))
  }

  #check(holds, problem) {
    if (!holds) this.#problems.push(problem)
  }
}

/** A link was up before its first change. */
function isUp(former) {
  return former === undefined || former.state === 'up'
}

/** Runs `rx-cluster keygen`. @returns the public key that it prints, if any */
async function keygen(...args) {
  const { stdout } = await promisify(execFile)(process.execPath, [CLI, 'keygen', ...args])
  return stdout.trim()
}
