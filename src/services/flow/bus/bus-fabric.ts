/** All that changes if the transport has a bus. */
import type { Bus } from '../../../common/ports/bus.ts'
import type { Mesh } from '../association/mesh.ts'
import type { FlowCounters } from '../counters.ts'
import type { Fabric } from '../fabric.ts'
import { BusDirectory } from './bus-directory.ts'
import { BusRendezvous } from './bus-rendezvous.ts'
import { BusTopics } from './bus-topics.ts'

/** The bus carries the directory, so that a node connects only to the peers that it needs. */
export function busFabric(mesh: Mesh, bus: Bus, counters: FlowCounters): Fabric {
  const lookup = new BusDirectory(mesh, bus)
  return {
    lookup,
    rendezvous: (sender, directory) => new BusRendezvous(mesh, lookup, directory, sender, counters),
    fanOut: new BusTopics(mesh, bus, counters),
  }
}
