/** The parts of the flow layer that differ when the transport has a bus, as NATS does. */
import type { Bus } from '../../../common/ports/bus.ts'
import type { Mesh } from '../association/mesh.ts'
import type { FlowCounters } from '../counters.ts'
import type { Fabric } from '../fabric.ts'
import { BusDirectory } from './bus-directory.ts'
import { BusRendezvous } from './bus-rendezvous.ts'
import { BusTopics } from './bus-topics.ts'

/**
 * Creates the `Fabric` for a bus. Directory records travel over the bus, so a node connects only to
 * the peers that it needs.
 */
export function busFabric(mesh: Mesh, bus: Bus, counters: FlowCounters): Fabric {
  const lookup = new BusDirectory(mesh, bus)
  return {
    lookup,
    rendezvous: (sender, directory) => new BusRendezvous(mesh, lookup, directory, sender, counters),
    fanOut: new BusTopics(mesh, bus, counters),
  }
}
