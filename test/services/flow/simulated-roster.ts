/** Gives simulated nodes the roster of `joinCluster({ nats })`. They keep their pids and addresses. */
import { noop } from 'rxjs'
import { onTestFinished } from 'vitest'
import type { Bus } from '../../../src/common/ports/bus.ts'
import { BusRoster } from '../../../src/discovery/joining/bus/bus-roster.ts'
import { joinSettings } from '../../../src/discovery/joining/join-options.ts'
import type { ClusterNode } from '../../../src/index.ts'
import { internalsOf } from '../../../src/node/node-internals.ts'
import { SimCluster } from '../../../src/testing/simulation/cluster/sim-cluster.ts'
import { SIM_PORT, simHost } from '../../../src/testing/simulation/cluster/sim-config.ts'

const JOIN_MS = 10

/** @param busOf returns the bus of the node that has just been opened */
export function withRosters(busOf: (node: ClusterNode) => Bus, onEnd = onTestFinished): void {
  const { graceMs } = joinSettings({ cluster: 'simulation', nats: {} })
  const { openNode } = SimCluster.prototype
  onEnd(() => void (SimCluster.prototype.openNode = openNode))
  SimCluster.prototype.openNode = function (process, config, setup) {
    // The bus is filled in below, because it needs the node's transport, and the node needs the roster.
    const bus = {} as Bus
    const busRoster = new BusRoster(
      bus,
      config.pid,
      this.environmentOf(process),
      `pod-${config.pid}`,
    )
    const joining = {
      busRoster,
      greeter: undefined,
      onCall: noop,
      isExpected: () => true,
      hasChosenPid: false,
      hasOtherPorts: false,
    }
    const opened = openNode.call(this, process, config, { ...setup, joining })
    Object.assign(bus, busOf(opened.node))
    // The roster adds peers with nats:// endpoints, which the simulated network cannot reach.
    const { peers } = internalsOf(opened.node)
    const addPeer = peers.addPeer.bind(peers)
    peers.addPeer = (peer) => addPeer({ ...peer, endpoint: `tcp://${simHost(peer.pid)}:${SIM_PORT}` })
    busRoster.start(opened.node, graceMs)
    this.environmentOf(process).scheduler.schedule(() => (busRoster.hasJoined = true), JOIN_MS)
    return opened
  }
}
