/** The operator of a plan of waits, who causes its faults while the publishers go on. */
import { compareCaches } from './caches.js'
import { closeProcess } from './calm-application.js'

/** Above the time until a silent listener leaves `peers`, plus the time that falses may last after that. */
const REST_MS = 65_000
/** This long after a fault, every cache must match the database. */
const FRESH_MS = 30_000

/** Each fault begins, and returns the function that ends it. `pids` are those of all hosts. */
const FAULTS = {
  outage({ world, server, pids, processes }) {
    Object.assign(server, { isDown: true, drops: () => true })
    world.partition(...pids.map((pid) => [pid]))
    return () => {
      Object.assign(server, { isDown: false, drops: () => false })
      for (const { pid } of processes.filter(isRunning)) world.as(pid, () => server.reconnect(pid))
    }
  },
  pause({ world }, { pid }, { isInboxFirst }) {
    world.pause(pid)
    return () => world.inject({ type: 'resume', pid, isInboxFirst })
  },
  partition({ world, pids }, { pid }) {
    world.partition(
      [pid],
      pids.filter((other) => other !== pid),
    )
  },
  /** Cuts some links. The servers of `restarts` crash after half of the time, and start again. */
  split(history, _, fault) {
    const { world, processes, troubles } = history
    setLinks(world, 'cut', fault)
    world.at(world.nowMs + fault.ms / 2, () => {
      for (const self of processes.filter(isRunning)) {
        if (!fault.restarts?.includes(self.pid)) continue
        const { pid } = self
        troubles.push({ kind: 'restart', pid, self, startMs: world.nowMs, endMs: world.nowMs })
        FAULTS.restart(history, self)()
      }
    })
  },
  flapping({ world }, _, fault) {
    let atMs = world.nowMs
    for (const { downMs, upMs } of fault.flaps) {
      world.at(atMs, () => setLinks(world, 'cut', fault))
      world.at(atMs + downMs, () => setLinks(world, 'restore', fault))
      atMs += downMs + upMs
    }
  },
  crash({ world }, self) {
    self.crashedMs = world.nowMs
    world.crash(self.pid)
  },
  restart(history, self) {
    FAULTS.crash(history, self)
    return () => history.world.restart(self.pid)
  },
  /** A host that vanishes does not even reset its connections. */
  vanish(history, self) {
    history.vanished.push(self.pid)
    healLinks(history)
    FAULTS.crash(history, self)
  },
  close({ world }, self) {
    world.as(self.pid, () => void closeProcess(self))
  },
}

const isRunning = ({ crashedMs, closingMs }) => crashedMs === undefined && closingMs === undefined

/** Cuts or restores the links of a fault, each of which is a pair of pids. */
function setLinks(world, type, { links, isOneWay }) {
  for (const [from, to] of links) world.inject({ type, from, to, both: !isOneWay })
}

/** Returns whether a fault cuts the link between two pids, in either direction. */
export function separates({ links = [] }, one, other) {
  return one !== other && links.some((link) => link.includes(one) && link.includes(other))
}

/** Restores all links, except those of the hosts that have vanished. */
function healLinks({ world, pids, vanished }) {
  world.heal()
  for (const from of vanished)
    for (const to of pids) if (to !== from) world.inject({ type: 'cut', from, to, both: true })
}

export async function operateWithFaults({ nodes, faults }, history) {
  const { world, processes, troubles } = history
  const pids = nodes.map(({ pid }) => pid)
  Object.assign(history, { listeners: [], deadLetters: [], waits: [], vanished: [], pids })
  Object.assign(history, { database: new Map(), writes: [], comparisons: [] })
  for (const fault of faults) {
    const { kind, pid, links, atMs, ms = 0 } = fault
    const calmMs = Math.max(0, atMs - world.nowMs)
    await world.sleep(calmMs)
    if (calmMs >= FRESH_MS) compareCaches(history)
    const self = processes.find((one) => one.pid === pid && isRunning(one))
    if (self === undefined && pid !== undefined && kind !== 'outage') continue
    troubles.push({ kind, pid, self, links, startMs: world.nowMs, endMs: world.nowMs + ms })
    const end = FAULTS[kind](history, self, fault)
    await world.sleep(ms)
    healLinks(history)
    end?.()
  }
  await world.sleep(FRESH_MS)
  compareCaches(history)
  await world.sleep(REST_MS - FRESH_MS)
  history.isQuiet = true
  await world.sleep(10_000)
  history.restMs = world.nowMs
  const running = processes.filter(isRunning)
  await Promise.all(running.map((self) => world.as(self.pid, () => closeProcess(self))))
}
