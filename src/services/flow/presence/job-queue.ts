/** The line of the nodes that want to run one job, after Lamport's bakery algorithm. */
import { type PresenceDefinition, definePresence } from '../definitions.ts'
import type { TypeGuard } from '../../../common/ports/schema.ts'
import type { PresenceUpdate } from '../presence.ts'
import { JOBS_PRESENCE } from './presences.ts'

/** The place of one subscriber in the line. */
export interface Place {
  /** Higher than every ticket that the subscriber knew when it came. */
  readonly ticket: number
  /** Identifies the subscriber, and decides between equal tickets. */
  readonly id: string
  readonly isRunning: boolean
  /**
   * For each other running place, by its id: how long this job had run when it first saw that
   * place. Durations need no common clock, and both sides compare the same two numbers. Absent on
   * nodes of 0.4.0.
   */
  readonly ranMs?: Readonly<Record<string, number>>
}

/** The places of all jobs. The key is the name of the job. */
export const PLACES: PresenceDefinition<TypeGuard<Place>> = definePresence({
  name: JOBS_PRESENCE,
  value: (value: unknown): value is Place => {
    const { ticket, id, isRunning } = Object(value) as Partial<Place>
    return Number.isSafeInteger(ticket) && typeof id === 'string' && typeof isRunning === 'boolean'
  },
})

/** The places that one node knows. */
export class JobQueue {
  readonly #places = new Map<string, Place>()

  apply(update: PresenceUpdate<Place>): void {
    for (const entry of update.type === 'state' ? update.entries : update.changes) {
      if ('type' in entry && entry.type === 'leave') this.#places.delete(entry.ref)
      else this.#places.set(entry.ref, entry.value)
    }
  }

  get hasRunner(): boolean {
    return [...this.#places.values()].some(({ isRunning }) => isRunning)
  }

  /** Returns the place at the end of the line. */
  nextPlace(id: string): Place {
    const tickets = [...this.#places.values()].map(({ ticket }) => ticket)
    return { ticket: Math.max(0, ...tickets) + 1, id, isRunning: false, ranMs: {} }
  }

  /** Returns the running place with a time for each of its rivals, or itself if it has them. */
  withTimes(own: Place, ranMs: number): Place {
    const ids = this.#rivalsOf(own).map(({ id }) => id)
    const known = own.ranMs ?? {}
    if (ids.length === Object.keys(known).length && ids.every((id) => id in known)) return own
    return { ...own, ranMs: Object.fromEntries(ids.map((id) => [id, known[id] ?? ranMs])) }
  }

  /**
   * A running job stays where it is. Of two, as after a partition, the one that has run longer
   * stays, and both go on until both times are published. Beside a node of 0.4.0, the ticket
   * decides.
   */
  mayRun(own: Place): boolean {
    if (!own.isRunning) {
      const others = [...this.#places.values()].filter(({ id }) => id !== own.id)
      return others.every((other) => !other.isRunning && isBefore(own, other))
    }
    const rivals = this.#rivalsOf(own)
    const hasTimes = [own, ...rivals].every(({ ranMs }) => ranMs !== undefined)
    return rivals.every((rival) => {
      const [ownMs, rivalMs] = [own.ranMs?.[rival.id], rival.ranMs?.[own.id]]
      if (hasTimes && (ownMs === undefined || rivalMs === undefined)) return true
      return hasTimes && ownMs !== rivalMs ? Number(ownMs) > Number(rivalMs) : isBefore(own, rival)
    })
  }

  #rivalsOf(own: Place): readonly Place[] {
    return [...this.#places.values()].filter(({ id, isRunning }) => isRunning && id !== own.id)
  }
}

function isBefore(one: Place, other: Place): boolean {
  return one.ticket === other.ticket ? one.id < other.id : one.ticket < other.ticket
}
