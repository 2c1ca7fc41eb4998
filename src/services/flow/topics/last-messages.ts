/**
 * The messages that a closing node has yet to send, and the report of those that it discards.
 *
 * The node's goodbye empties the queues, but what was in flight is known to be lost only when the
 * links close. So the queues are counted before the goodbye, and the warning follows at the very
 * end.
 */
import { countIn } from '../../../common/base/count-in.ts'
import type { Association } from '../association/association.ts'
import type { Mesh } from '../association/mesh.ts'
import type { Directory } from '../directory/directory.ts'
import type { Publishers } from './publishers.ts'
import type { TopicQueue } from './topic-queue.ts'

/** What is left in the queue for one peer, at one moment of the close. */
interface Rest {
  readonly to: Association
  readonly queue: TopicQueue
  /** The number of queued messages for each topic that the peer still listens to. */
  readonly counts: Map<string, number>
  /**
   * Whether the peer is away. A close does not wait for its queue, so a longer timeout would not
   * help.
   */
  readonly isAway: boolean
}

/**
 * Counts the unsent messages for all peers, except those that have been away since this object was
 * created.
 */
export class LastMessages {
  readonly #mesh: Mesh
  readonly #directory: Directory
  readonly #publishers: Publishers
  readonly #unreachable: ReadonlySet<Association>
  /** What was left in the queues just before the node's goodbye. */
  #rests: Rest[] = []
  /** The parts of the warning about kept messages whose lookup of listeners was cut short. */
  #first: string[] = []

  constructor(mesh: Mesh, directory: Directory, publishers: Publishers) {
    this.#mesh = mesh
    this.#directory = directory
    this.#publishers = publishers
    this.#unreachable = new Set([...mesh.associations].filter(({ carrier }) => carrier.isAway))
  }

  /** A description of the messages that have yet to leave, for each peer and topic. */
  get waiting(): string[] {
    return [...describe(this.#measure()), ...this.#describeFirst()]
  }

  /**
   * Ends the lookup of listeners, which hands the kept messages to the listeners that it has found.
   */
  endLookup(): void {
    this.#first = this.#describeFirst()
    this.#publishers.rendezvous.close()
  }

  /**
   * Counts what is still queued. It is called just before the goodbye.
   *
   * @param reported by peer, the topics of which the handover has already warned
   */
  end(reported?: ReadonlyMap<Association, readonly string[]>): void {
    this.#rests = this.#measure()
    for (const { to, counts } of this.#rests)
      for (const topic of reported?.get(to) ?? []) counts.delete(topic)
  }

  /**
   * Turns what is still in flight into dead letters, and warns. It is called just before the links
   * close.
   */
  report(): void {
    const { losses } = this.#mesh
    for (const rest of this.#rests) this.#failInFlight(rest)
    losses.flush()
    // An application that handles dead letters needs no warning about the queues. The messages of a
    // lookup still get one, since they have no receiver and become no dead letters.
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
