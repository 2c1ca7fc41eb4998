/** How nodes find each other's services, listeners and presence entries: over NATS, or directly. */
import type { Mesh } from './association/mesh.ts'
import type { FlowCounters } from './counters.ts'
import type { Directory } from './directory/directory.ts'
import { type Lookup, NO_LOOKUP } from './directory/lookup.ts'
import { FirstMessages } from './topics/first-messages.ts'
import type { Rendezvous, TopicSender } from './topics/rendezvous.ts'
import type { TopicCarrier } from './topics/topic-carrier.ts'

/** The parts that depend on the transport. Add any new transport-specific behaviour here. */
export interface Fabric {
  readonly lookup: Lookup
  rendezvous(sender: TopicSender, directory: Directory): Rendezvous
  /** Delivers the topics that have `via: 'bus'` through the NATS server. */
  readonly fanOut?: TopicCarrier
}

/** Creates the fabric for direct connections, where every node connects to every other. */
export function allToAll(mesh: Mesh, counters: FlowCounters): Fabric {
  return {
    lookup: NO_LOOKUP,
    rendezvous: (sender, directory) => new FirstMessages(mesh, directory, sender, counters),
  }
}
