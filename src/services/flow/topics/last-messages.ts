/** What a closing node has yet to hand to its listeners, and the report of what it discards. */
import { countIn } from '../../../common/base/count-in.ts'
import type { Association } from '../association/association.ts'
import type { Mesh } from '../association/mesh.ts'
import type { Directory } from '../directory/directory.ts'
import type { Publishers } from './publishers.ts'
import type { TopicQueue } from './topic-queue.ts'

/** The queue for one peer, at one moment. */
interface Rest {
  readonly to: Association
  readonly queue: TopicQueue
  /** The number of queued messages for each topic that the peer still listens to. */
  readonly counts: Map<string, number>
  /** A close does not wait for the queue of such a peer, however much time it has. */
  readonly isAway: boolean
}

/** Covers the peers that are reachable when it is created, and those that connect later. */
export class LastMessages {
  readonly #mesh: Mesh
  readonly #directory: Directory
  readonly #publishers: Publishers
  readonly #unreachable: ReadonlySet<Association>
  /** The queues at the node's goodbye, which empties them. */
  #rests: Rest[] = []
  /** Describes the first messages whose search for listeners was cut short. */
  #first: string[] = []

  constructor(mesh: Mesh, directory: Directory, publishers: Publishers) {
    this.#mesh = mesh
    this.#directory = directory
    this.#publishers = publishers
    this.#unreachable = new Set([...mesh.associations].filter(({ carrier }) => carrier.isAway))
  }

  /** Describes the messages that have yet to leave. */
  get waiting(): string[] {
    return [...describe(this.#measure()), ...this.#describeFirst()]
  }

  /** Ends the search for listeners, which hands the first messages to those that it has found. */
  endSearch(): void {
    this.#first = this.#describeFirst()
    this.#publishers.rendezvous.close()
  }

  /** Called just before the goodbye. @param reported by peer, the topics that another warning covers */
  end(reported?: ReadonlyMap<Association, readonly string[]>): void {
    this.#rests = this.#measure()
    for (const { to, counts } of this.#rests)
      for (const topic of reported?.get(to) ?? []) counts.delete(topic)
  }

  /** Called just before the links close, which may lose what is still in flight. */
  report(): void {
    const { losses } = this.#mesh
    for (const rest of this.#rests) this.#failInFlight(rest)
    losses.flush()
    // The first messages have no receiver yet, and so become no dead letters.
    const rests = this.#rests.filter(() => !this.#mesh.listen().handlesDeadLetters())
    const late = describe(rests.filter(({ isAway }) => !isAway))
    const cutOff = describe(rests.filter(({ isAway }) => isAway))
    losses.warnOfUnsent([...late, ...this.#first], 'timeout')
    losses.warnOfUnsent(cutOff, 'silence')
  }

  #describeFirst(): string[] {
    return [...this.#publishers.rendezvous.keptCounts].map(
      ([topic, count]) => `${count} of topic "${topic}" for listeners that it has yet to find`,
    )
  }

  #measure(): Rest[] {
    return [...this.#mesh.associations].flatMap((to) => {
      const queue = this.#publishers.queueOf(to)
      if (queue === undefined || (to.carrier.isAway && this.#unreachable.has(to))) return []
      const queued = queue.counts
      const counts = new Map<string, number>()
      for (const { name } of this.#directory.recordsOf(to, 'listener'))
        counts.set(name, queued.get(name) ?? 0)
      return counts.size === 0 ? [] : [{ to, queue, counts, isAway: to.carrier.isAway }]
    })
  }

  #failInFlight({ to, queue, counts }: Rest): void {
    const channel = this.#mesh.listen()
    const link = channel.link(to.pid)
    if (link?.state !== 'up' && link?.isUnresponsive !== true) return
    to.settled(channel.inFlight(to.pid))
    for (const topic of queue.failInFlight()) if (counts.has(topic)) countIn(counts, topic, 1)
  }
}

function describe(rests: readonly Rest[]): string[] {
  return rests.flatMap(({ to, counts }) =>
    [...counts]
      .filter(([, count]) => count > 0)
      .map(([topic, count]) => `${count} of topic "${topic}" for node ${to.pid}`),
  )
}
