/** The operator of a calm plan, who starts each process, causes no fault, and at last closes all. */
import * as rx from 'rx-cluster'
import { filter, firstValueFrom, pairwise, timer } from 'rxjs'
import { gapEnds } from '../../../examples/services/gap-ends.js'
import { closeProcess, runProcess } from './calm-application.js'
import { workOf } from './simulator-internals.js'
import { separates } from './wait-faults.js'

/** Above the longest pause between two attempts to fetch. */
const REST_MS = 9_000
const RUN_MS_MAX = 600_000

/** Returns the options of the simulation, and gives it a bus until `lifetime` ends. */
export async function calmOptions(plan, history, lifetime) {
  const { network, nodes, hasMaxStall, hasEagerSessions } = plan
  const isLazy = network === 'lazy' && !hasEagerSessions
  if (network !== 'mesh') {
    const { withBus } = await import('../../services/flow/simulated-bus.ts')
    history.server = withBus({
      hasRoster: network === 'members',
      isOnHosts: plan.faults !== undefined,
      dialsEarly: plan.dialsEarly,
      onEnd: (undo) => lifetime.add(undo),
    })
  }
  return {
    peers: nodes.map(({ pid }) => pid),
    peersOf: network === 'lazy' ? undefined : () => [],
    network: nodes.map(({ pid, startMs }) => ({
      atMs: startMs,
      fault: { type: 'restart', isLate: true, pid },
    })),
    limits: { ...(!hasMaxStall && { maxStallMs: 0 }), ...(isLazy && { connect: 'lazy' }) },
  }
}

/** A simulated `joinCluster` has no bus, so a member waits here for the links that it would await. */
async function join({ network, hasFixedPids }, { world, processes, troubles }, node) {
  const pid = node.pid === 1 || hasFixedPids ? node.pid : undefined
  if (network === 'mesh') return rx.joinCluster({ cluster: 'calm', dns: 'calm.example', pid })
  const isUp = (from, to) => from.links.value.get(to.pid)?.state === 'up'
  const isGone = (other) => other.node.isClosing || other.crashedMs !== undefined
  const isApart = (other) =>
    troubles.some((one) => one.endMs > world.nowMs && separates(one, node.pid, other.pid))
  const isMet = (other) =>
    isGone(other) || isApart(other) || (isUp(node, other) && isUp(other.node, node))
  if (network === 'members')
    await firstValueFrom(timer(20, 20).pipe(filter(() => processes.every(isMet))))
  return node
}

/** Notes when each peer of a process has first been connected, and when it has last left `peers`. */
function followPeers(self) {
  const { node, history } = self
  const metMs = new Map()
  self.hasMet = (other, atMs) => metMs.get(other.node.pid) <= atMs
  self.departures = new Map()
  node.links.subscribe((links) => {
    for (const [pid, { state }] of links)
      if (state === 'up' && !metMs.has(pid)) metMs.set(pid, history.world.nowMs)
  })
  node.peers.pipe(pairwise()).subscribe(([former, peers]) => {
    for (const pid of former.keys())
      if (!peers.has(pid)) self.departures.set(pid, history.world.nowMs)
  })
}

export async function startCalmProcess(plan, history, given, plant) {
  const { pid } = given
  const role = plan.nodes.find((one) => one.pid === pid)
  const self = {
    pid,
    history,
    node: await join(plan, history, given),
    rx: { ...rx },
    gapEnds,
    work: workOf(history.world, pid, role.workMs),
    startMs: history.world.nowMs,
    // A restarted process goes on with the numbers of its predecessor.
    sent: [...(history.processes.findLast((former) => former.pid === pid)?.sent ?? [])],
    outcomes: [],
    heardCount: 0,
    openWaits: 0,
    maps: {},
    integrations: {},
  }
  history.processes.push(self)
  if (plan.faults) followPeers(self)
  plant?.(self)
  await runProcess(self, role, plan)
  self.isDone = true
}

export async function operateCalmly({ nodes, slowLinks }, history) {
  const { world, processes } = history
  Object.assign(history, { listeners: [], deadLetters: [], waits: [] })
  for (const link of slowLinks) world.inject(`bandwidth 2000000 ${link}`)
  while (processes.filter(({ isDone }) => isDone).length < nodes.length) {
    if (world.nowMs > RUN_MS_MAX) throw new Error('a process has not come to its end')
    await world.sleep(500)
  }
  do await world.sleep(REST_MS)
  while (history.heardMs > world.nowMs - REST_MS / 2)
  history.restMs = world.nowMs
  const running = processes.filter(({ node }) => !node.isClosing)
  history.views = running.map(({ maps, entries }) => ({
    entries,
    maps: Object.entries(maps).map(([kind, map]) => [kind, new Map(map.values)]),
  }))
  await Promise.all(running.map((self) => world.as(self.pid, () => closeProcess(self))))
}
