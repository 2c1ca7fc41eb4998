/** Keeps track of the processes that should be peers of an instance, and are not. */
import { remember } from '../../common/base/remember.ts'
import { formatEndpoint } from '../../common/model/endpoint.ts'
import type { Pid } from '../../common/model/pid.ts'
import { type MissingMember, REMEMBERED_MEMBERS_MAX } from '../../common/ports/instance-view.ts'
import { internalsOf } from '../../node/node-internals.ts'
import type { Failure, Outcome, SearchParts } from './introductions.ts'
import type { Listing } from './listing.ts'
import { SINCE_START_MS } from './phase.ts'

/** A member is asked in each round, and a round among silent addresses takes up to 25 s. */
const NAMED_MS = 30_000

/** An endpoint without a peer. */
interface Absence {
  /** How the endpoint's peer went away, if it had one. */
  readonly end?: 'lost' | 'left'
  readonly sinceMs: number
  pid?: Pid
  /** When a member last reported a link to the endpoint. */
  namedMs?: number
  failure?: Failure
  /** The latest refusal. A process with another secret keeps restarting, and is silent meanwhile. */
  refusal?: Failure
}

export class MissingMembers {
  readonly #parts: SearchParts
  readonly #listing: Listing
  readonly #absences = new Map<string, Absence>()
  /** The pid that last answered at each listed endpoint that is an alias of a member's address. */
  readonly #answerers = new Map<string, Pid>()

  constructor(parts: SearchParts, listing: Listing) {
    const { roster, introductions, environment } = parts
    this.#parts = parts
    this.#listing = listing
    roster.lost.subscribe(({ pid, endpoint }) => this.#begin(endpoint, { pid, end: 'lost' }))
    roster.left.subscribe(({ pid, endpoint }) => this.#begin(endpoint, { pid, end: 'left' }))
    introductions.heardLeft.subscribe((endpoint) => {
      // A peer that this node has lost may be the next process at that address.
      if (this.#absences.get(endpoint)?.end === undefined) this.#begin(endpoint, { end: 'left' })
    })
    introductions.outcomes.subscribe((outcome) => this.#onOutcome(outcome))
    introductions.heardOf.subscribe(({ pid, endpoint }) => {
      const known = this.#absences.get(endpoint)
      const isGoingOn = known !== undefined && (known.end === 'lost' || this.#isNamed(known))
      const absence = isGoingOn ? known : this.#begin(endpoint, { ...known })
      Object.assign(absence, { pid, namedMs: environment.monotonicMs() })
    })
  }

  /** The processes that members have named, unless their ports have turned out to be closed. */
  get named(): readonly MissingMember[] {
    return this.#select((one) => this.#isNamed(one) && one.failure?.type !== 'closed')
  }

  /** The lost peers that are still listed, and the listed strangers that no deploy explains. */
  get lasting(): readonly MissingMember[] {
    if (this.#absences.size === 0) return []
    const { settings, environment } = this.#parts
    const { patience } = SINCE_START_MS
    const seeds = new Set(settings.seeds.map(formatEndpoint))
    const wanted = new Set(this.#listing.wanted.map(formatEndpoint))
    return this.#select((absence, endpoint) => {
      const { end, sinceMs, namedMs = 0, failure } = absence
      if (this.#isNamed(absence) && (end === 'lost' || namedMs - sinceMs >= patience)) return true
      if (this.#isLostUnderName(absence)) return true
      if (end === 'left' || !wanted.has(endpoint)) return false
      // A closed port is a process that is starting, and a silent seed may be long retired.
      const isThere =
        failure?.type === 'refused' || (failure?.type === 'silent' && !seeds.has(endpoint))
      return end === 'lost' || (isThere && environment.monotonicMs() - sinceMs >= patience)
    })
  }

  /** The listed or named addresses that are silent, and never had a peer. */
  get silent(): readonly MissingMember[] {
    if (this.#absences.size === 0) return []
    const wanted = new Set(this.#listing.wanted.map(formatEndpoint))
    return this.#select(
      (one, endpoint) =>
        one.end === undefined &&
        one.failure?.type === 'silent' &&
        (wanted.has(endpoint) || this.#isNamed(one)),
    )
  }

  has(endpoint: string): boolean {
    return this.#absences.has(endpoint)
  }

  /** Returns whether the last question to an endpoint has found its port closed. */
  isClosed(endpoint: string): boolean {
    return this.#absences.get(endpoint)?.failure?.type === 'closed'
  }

  /** Forgets the addresses that nobody lists any more, because they may be given out again. */
  prune(): void {
    const { endpoints, isDnsUnanswered } = this.#listing
    if (isDnsUnanswered) return
    for (const one of this.#answerers.keys()) if (!endpoints.has(one)) this.#answerers.delete(one)
    for (const [endpoint, absence] of this.#absences) {
      if (endpoints.has(endpoint) || this.#isNamed(absence) || this.#isLostUnderName(absence))
        continue
      const ageMs = this.#parts.environment.monotonicMs() - absence.sinceMs
      if (ageMs >= NAMED_MS) this.#absences.delete(endpoint)
    }
  }

  #isLostUnderName({ end, pid }: Absence): boolean {
    return end === 'lost' && [...this.#answerers.values()].includes(pid as Pid)
  }

  #onOutcome(outcome: Outcome): void {
    const { endpoint } = outcome
    const known = this.#absences.get(endpoint)
    if (outcome.type === 'answered' && this.#listing.endpoints.has(endpoint)) {
      if (!this.#parts.introductions.isKnown(endpoint)) this.#answerers.set(endpoint, outcome.pid)
    }
    if (outcome.type === 'answered' || outcome.type === 'apart') this.#absences.delete(endpoint)
    else if (known !== undefined) known.failure = outcome
    else if (outcome.type !== 'closed') this.#begin(endpoint, { failure: outcome })
    const absence = this.#absences.get(endpoint)
    if (absence !== undefined && outcome.type === 'refused') absence.refusal = outcome
  }

  #begin(endpoint: string, fields: Omit<Absence, 'sinceMs'>): Absence {
    const absence = { ...fields, sinceMs: this.#parts.environment.monotonicMs() }
    remember(this.#absences, endpoint, absence, REMEMBERED_MEMBERS_MAX)
    return absence
  }

  #isNamed({ namedMs = -Infinity }: Absence): boolean {
    return this.#parts.environment.monotonicMs() - namedMs < NAMED_MS
  }

  #select(holds: (absence: Absence, endpoint: string) => boolean): MissingMember[] {
    const { node, roster, introductions, environment } = this.#parts
    const isSettled = (pid: Pid): boolean =>
      roster.peers.has(pid) || internalsOf(node).peers.wasRemoved(pid)
    return [...this.#absences].flatMap(([endpoint, absence]) => {
      const { pid, refusal, failure, sinceMs } = absence
      if (!holds(absence, endpoint) || introductions.isKnown(endpoint)) return []
      if (pid !== undefined && isSettled(pid)) return []
      const ageMs = Math.round(environment.monotonicMs() - sinceMs)
      return {
        endpoint,
        pid,
        reason: (refusal ?? failure)?.reason,
        isRefusing: refusal !== undefined,
        ageMs,
      }
    })
  }
}
