/**
 * Tracks the messages that a closing node has yet to send, and warns about the discarded ones.
 *
 * Sending `bye` empties the queues, but in-flight messages are known to be lost only when the links
 * close. So the queues are counted before `bye`, and the warning comes at the very end.
 */
import { countIn } from '../../../common/base/count-in.ts'
import type { Association } from '../association/association.ts'
import type { Mesh } from '../association/mesh.ts'
import type { Directory } from '../directory/directory.ts'
import type { Publishers } from './publishers.ts'
import type { TopicQueue } from './topic-queue.ts'

/** A snapshot of what is still queued for one peer while this node closes. */
interface Rest {
  readonly to: Association
  readonly queue: TopicQueue
  /** The number of queued messages for each topic that the peer still listens to. */
  readonly counts: Map<string, number>
  /**
   * Whether the peer is unreachable. Closing does not wait for such a peer, so a longer timeout
   * would not help.
   */
  readonly isAway: boolean
}

/**
 * Counts the unsent messages for each peer. It skips peers that were already unreachable when this
 * object was created, and still are.
 */
export class LastMessages {
  readonly #mesh: Mesh
  readonly #directory: Directory
  readonly #publishers: Publishers
  readonly #unreachable: ReadonlySet<Association>
  /** What was left in the queues just before the node sent `bye`. */
  #rests: Rest[] = []
  /**
   * Warning text for the messages that were still buffered when closing cut the listener lookup
   * short.
   */
  #first: string[] = []

  constructor(mesh: Mesh, directory: Directory, publishers: Publishers) {
    this.#mesh = mesh
    this.#directory = directory
    this.#publishers = publishers
    this.#unreachable = new Set([...mesh.associations].filter((one) => !mesh.awaitsAtClose(one)))
  }

  /** Descriptions of the unsent messages, one per peer and topic. */
  get waiting(): string[] {
    return [...describe(this.#measure()), ...this.#describeFirst()]
  }

  /**
   * Ends the listener lookup, which flushes its buffered messages to the listeners found so far.
   */
  endLookup(): void {
    this.#first = this.#describeFirst()
    this.#publishers.rendezvous.close()
  }

  /**
   * Counts what is still queued. It is called just before the node sends `bye`.
   * @param reported for each peer, the retained topics to skip, because `Handover` has already
   *   warned about them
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
    // Skip the warning about queues if the application handles dead letters. Still warn about
    // messages buffered for a listener lookup: they have no receiver, so they produce no dead
    // letters.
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
