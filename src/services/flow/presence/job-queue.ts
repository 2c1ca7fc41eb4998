/** The queue of nodes that want to run one job, based on Lamport's bakery algorithm. */
import { type PresenceDefinition, definePresence } from '../definitions.ts'
import type { TypeGuard } from '../../../common/ports/schema.ts'
import type { PresenceUpdate } from '../presence.ts'
import { JOBS_PRESENCE } from './presences.ts'

/** One subscriber's place in the queue for a job. */
export interface Place {
  /**
   * The position in the queue: higher than every ticket that the subscriber knew of when it joined.
   */
  readonly ticket: number
  /** Identifies the subscriber, and breaks ties between equal tickets. */
  readonly id: string
  readonly isRunning: boolean
  /**
   * Maps the id of each other subscriber that is also running the job to how long this one had been
   * running when it first saw that rival. Durations need no shared clock, and both sides compare
   * the same two numbers. A recording of 0.4.0 lacks this field.
   */
  readonly ranMs?: Readonly<Record<string, number>>
}

/** The presence that holds the queue of every job. The key is the job's name. */
export const PLACES: PresenceDefinition<TypeGuard<Place>> = definePresence({
  name: JOBS_PRESENCE,
  value: (value: unknown): value is Place => {
    const { ticket, id, isRunning } = Object(value) as Partial<Place>
    return Number.isSafeInteger(ticket) && typeof id === 'string' && typeof isRunning === 'boolean'
  },
})

/** One node's view of the queue for a job. */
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

  /** Returns a new place at the end of the queue. */
  nextPlace(id: string): Place {
    const tickets = [...this.#places.values()].map(({ ticket }) => ticket)
    return { ticket: Math.max(0, ...tickets) + 1, id, isRunning: false, ranMs: {} }
  }

  /**
   * Returns `own` with a run time recorded for each other subscriber that is running the job.
   * Returns the same object if nothing changed.
   */
  withTimes(own: Place, ranMs: number): Place {
    const ids = this.#rivalsOf(own).map(({ id }) => id)
    const known = own.ranMs ?? {}
    if (ids.length === Object.keys(known).length && ids.every((id) => id in known)) return own
    return { ...own, ranMs: Object.fromEntries(ids.map((id) => [id, known[id] ?? ranMs])) }
  }

  /**
   * Returns whether a subscriber may start the job, or keep running it. A running job is never
   * preempted by a waiting one.
   *
   * If two are running, as after a partition, the one that has run longer wins, and both continue
   * until both run times are published.
   */
  mayRun(own: Place): boolean {
    if (!own.isRunning) {
      const others = [...this.#places.values()].filter(({ id }) => id !== own.id)
      return others.every((other) => !other.isRunning && isBefore(own, other))
    }
    return this.#rivalsOf(own).every((rival) => {
      const [ownMs, rivalMs] = [own.ranMs?.[rival.id], rival.ranMs?.[own.id]]
      if (ownMs === undefined || rivalMs === undefined) return true
      return ownMs === rivalMs ? isBefore(own, rival) : ownMs > rivalMs
    })
  }

  #rivalsOf(own: Place): readonly Place[] {
    return [...this.#places.values()].filter(({ id, isRunning }) => isRunning && id !== own.id)
  }
}

function isBefore(one: Place, other: Place): boolean {
  return one.ticket === other.ticket ? one.id < other.id : one.ticket < other.ticket
}
