/** How nodes find each other's offers, listeners and presences: through a bus, or all to all. */
import type { Mesh } from './association/mesh.ts'
import type { FlowCounters } from './counters.ts'
import type { Directory } from './directory/directory.ts'
import { type Lookup, NO_LOOKUP } from './directory/lookup.ts'
import { FirstMessages } from './topics/first-messages.ts'
import type { Rendezvous, TopicSender } from './topics/rendezvous.ts'
import type { TopicCarrier } from './topics/topic-carrier.ts'

/** Parts that depend on the transport. A further difference between transports belongs here. */
export interface Fabric {
  readonly lookup: Lookup
  rendezvous(sender: TopicSender, directory: Directory): Rendezvous
  /** Carries the topics with `via: 'bus'`. */
  readonly fanOut?: TopicCarrier
}

/** Every node that uses flow has an association with every other. */
export function allToAll(mesh: Mesh, counters: FlowCounters): Fabric {
  return {
    lookup: NO_LOOKUP,
    rendezvous: (sender, directory) => new FirstMessages(mesh, directory, sender, counters),
  }
}
