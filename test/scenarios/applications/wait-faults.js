/** The operator of a plan of waits, who causes its faults while the publishers go on. */
import { closeProcess } from './calm-application.js'

/** Above the time until a silent listener leaves `peers`, plus the time that falses may last after that. */
const REST_MS = 65_000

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
  for (const fault of faults) {
    const { kind, pid, atMs, ms = 0 } = fault
    await world.sleep(Math.max(0, atMs - world.nowMs))
    const self = processes.find((one) => one.pid === pid && isRunning(one))
    if (self === undefined && kind !== 'outage') continue
    troubles.push({ kind, pid, self, startMs: world.nowMs, endMs: world.nowMs + ms })
    const end = FAULTS[kind](history, self, fault)
    await world.sleep(ms)
    healLinks(history)
    end?.()
  }
  await world.sleep(REST_MS)
  history.isQuiet = true
  await world.sleep(10_000)
  history.restMs = world.nowMs
  const running = processes.filter(isRunning)
  await Promise.all(running.map((self) => world.as(self.pid, () => closeProcess(self))))
}
