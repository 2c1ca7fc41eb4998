/** What a closing node has yet to hand to its listeners, and the report if its time runs out. */
import { countIn } from '../../../common/base/count-in.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Association } from '../association/association.ts'
import type { Mesh } from '../association/mesh.ts'
import type { Directory } from '../directory/directory.ts'
import type { Publishers } from './publishers.ts'
import type { TopicQueue } from './topic-queue.ts'

/** A reachable peer, with the number of queued messages for each topic that it still listens to. */
interface Rest {
  readonly to: Association
  readonly queue: TopicQueue
  readonly counts: Map<string, number>
}

/** A snapshot of the queues, which outlasts the node's goodbye. */
export class LastMessages {
  readonly #mesh: Mesh
  readonly #rests: Rest[] = []

  /** @param isReported whether another warning covers the queued messages of a topic */
  constructor(
    { mesh, directory, publishers }: { mesh: Mesh; directory: Directory; publishers: Publishers },
    isReported?: (pid: Pid, topic: string) => boolean | undefined,
  ) {
    this.#mesh = mesh
    for (const to of mesh.associations) {
      const queue = publishers.queueOf(to)
      if (queue === undefined || to.carrier.isAway) continue
      const queued = queue.counts
      const counts = new Map<string, number>()
      for (const { name } of directory.recordsOf(to, 'listener'))
        if (!queued.has(name) || !isReported?.(to.pid, name))
          counts.set(name, queued.get(name) ?? 0)
      if (counts.size > 0) this.#rests.push({ to, queue, counts })
    }
  }

  get descriptions(): string[] {
    return this.#rests.flatMap(({ to, counts }) =>
      [...counts]
        .filter(([, count]) => count > 0)
        .map(([topic, count]) => `${count} of topic "${topic}" for node ${to.pid}`),
    )
  }

  /** Called just before the links close, which may lose what is still in flight. */
  report(): void {
    for (const { to, queue, counts } of this.#rests) {
      const channel = this.#mesh.listen()
      if (channel.link(to.pid)?.state !== 'up') continue
      to.settled(channel.inFlight(to.pid))
      for (const topic of queue.failInFlight()) if (counts.has(topic)) countIn(counts, topic, 1)
    }
    this.#mesh.losses.flush()
    this.#mesh.losses.warnOfUnsent(this.descriptions)
  }
}
