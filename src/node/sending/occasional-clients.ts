/** Occasional clients get broadcasts only while they are connected, and nothing waits for them. */
import type { Pid } from '../../common/model/pid.ts'
import type { Watchers } from '../../common/ports/node-services.ts'
import type { Entry } from '../protocol/session/entries.ts'
import type { CoarseClock } from './coarse-clock.ts'
import type { PeerOutbox } from './peer-outbox.ts'

/** How long a broadcast waits for a client that has stopped reading. */
const OFFER_MS = 10_000
/** Entries whose loss is no dead letter. */
const OFFERED = new WeakSet<Entry>()

type Outboxes = ReadonlyMap<Pid, PeerOutbox>

/** What the clients of a channel are found in. */
export interface ClientParts {
  readonly outboxes: Outboxes
  /** Those of the main outbox, which may be the same. */
  readonly mainOutboxes: Outboxes
  readonly isOfLibrary: boolean
  readonly watchers: Watchers | undefined
  readonly clock: CoarseClock
}

/** The occasional clients among the peers of one channel. */
export class OccasionalClients {
  readonly #parts: ClientParts

  constructor(parts: ClientParts) {
    this.#parts = parts
  }

  has(pid: Pid): boolean {
    return this.#parts.outboxes.get(pid)?.peer.occasional === true
  }

  /** Returns the pids that are not those of clients. */
  others(pids: Iterable<Pid>): Pid[] {
    return [...pids].filter((pid) => !this.has(pid))
  }

  /** Returns a copy of a broadcast for the process of a client, if one is connected. */
  offer(pid: Pid, entry: Entry): Entry | undefined {
    const { outboxes, mainOutboxes, watchers, clock } = this.#parts
    const main = mainOutboxes.get(pid)
    const toIncarnation = main?.connectedTo
    if (toIncarnation === undefined || main?.link.state !== 'up') return undefined
    if (watchers?.has(pid) === true || outboxes.get(pid)?.isUnopened) return undefined
    const expiresAtMs = Math.min(entry.expiresAtMs, Math.ceil(clock.nowMs() + OFFER_MS))
    const copy = { toIncarnation, ...entry, expiresAtMs }
    OFFERED.add(copy)
    return copy
  }

  /** Dials a client for an envelope of the application. */
  dial(pid: Pid): void {
    if (!this.#parts.isOfLibrary) this.#parts.mainOutboxes.get(pid)?.attach()
  }

  /** Returns whether `close` need not wait for the entries of a client. */
  isGone({ pid, isUnopened }: PeerOutbox): boolean {
    const state = this.#parts.mainOutboxes.get(pid)?.link.state
    return state === 'down' || state === 'unresponsive' || isUnopened
  }

  /** Call it with the entries that a removed client leaves. */
  onRemoved(dead: readonly { readonly entry: Entry }[]): void {
    if (this.#parts.isOfLibrary) for (const { entry } of dead) OFFERED.add(entry)
  }

  /** Returns whether an entry may be lost without a dead letter. */
  mayLose(pid: Pid, entry: Entry): boolean {
    return OFFERED.has(entry) || (this.#parts.isOfLibrary && this.has(pid))
  }
}
