/** The line of the nodes that want to run one job, after Lamport's bakery algorithm. */
import { type PresenceDefinition, definePresence } from '../definitions.ts'
import type { TypeGuard } from '../../ports/schema.ts'
import type { PresenceUpdate } from '../track.ts'
import { JOBS_PRESENCE } from './presences.ts'

/** The place of one subscriber in the line. */
export interface Place {
  /** Higher than every ticket that the subscriber knew when it came. */
  readonly ticket: number
  /** Identifies the subscriber, and decides between equal tickets. */
  readonly id: string
  readonly isRunning: boolean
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

  /** Returns the place at the end of the line. */
  nextPlace(id: string): Place {
    const tickets = [...this.#places.values()].map(({ ticket }) => ticket)
    return { ticket: Math.max(0, ...tickets) + 1, id, isRunning: false }
  }

  /** A running job stays where it is. Of two, as after a partition, the earlier place keeps it. */
  isTurnOf(own: Place): boolean {
    return [...this.#places.values()].every((other) => {
      if (other.id === own.id) return true
      if (other.isRunning !== own.isRunning) return own.isRunning
      return own.ticket === other.ticket ? own.id < other.id : own.ticket < other.ticket
    })
  }
}
