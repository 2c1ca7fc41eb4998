/**
 * The rules for occasional clients: peers that are usually absent, such as a CLI command. They get
 * broadcasts only while connected, and neither `ready` nor `close` waits for an absent client.
 */
import type { Pid } from '../../common/model/pid.ts'
import type { Watchers } from '../../common/ports/node-services.ts'
import type { DeadEntries, Entry } from '../protocol/session/entries.ts'
import type { CoarseClock } from './coarse-clock.ts'
import type { PeerOutbox } from './peer-outbox.ts'

/** How long a broadcast waits for a client that has stopped reading. */
const OFFER_MS = 10_000
/** The entries that may be lost without a dead letter. */
const OFFERED = new WeakSet<Entry>()

type Outboxes = ReadonlyMap<Pid, PeerOutbox>

/** The dependencies of `OccasionalClients` for one channel. */
export interface ClientParts {
  readonly outboxes: Outboxes
  /**
   * The outboxes of the main dispatcher. On the main channel, this is the same map as `outboxes`.
   */
  readonly mainOutboxes: Outboxes
  readonly isOfLibrary: boolean
  readonly watchers: Watchers | undefined
  readonly clock: CoarseClock
}

/** Applies the rules for occasional clients (peers that are usually absent) on one channel. */
export class OccasionalClients {
  readonly #parts: ClientParts

  constructor(parts: ClientParts) {
    this.#parts = parts
  }

  has(pid: Pid): boolean {
    return this.#parts.outboxes.get(pid)?.peer.occasional === true
  }

  /** Filters out the pids of occasional clients. */
  others(pids: Iterable<Pid>): Pid[] {
    return [...pids].filter((pid) => !this.has(pid))
  }

  /**
   * Returns a copy of a broadcast entry, addressed to the client's current process. Returns
   * undefined if the client should not get it, for example because it is not connected.
   */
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

  /**
   * Dials a client that the application is sending to. The library's own channels never trigger a
   * dial.
   */
  dial(pid: Pid): void {
    if (!this.#parts.isOfLibrary) this.#parts.mainOutboxes.get(pid)?.attach()
  }

  /**
   * Returns whether a client is unreachable on this channel, so that `close` need not wait for its
   * entries.
   */
  isGone({ pid, isUnopened }: PeerOutbox): boolean {
    const state = this.#parts.mainOutboxes.get(pid)?.link.state
    return state === 'down' || state === 'unresponsive' || isUnopened
  }

  /** Suppresses the dead letters for a removed client's entries, on the library's own channels. */
  onRemoved(dead: DeadEntries): void {
    if (this.#parts.isOfLibrary) for (const { entry } of dead) OFFERED.add(entry)
  }

  /** Returns whether an entry may be lost without a dead letter. */
  mayLose(pid: Pid, entry: Entry): boolean {
    return OFFERED.has(entry) || (this.#parts.isOfLibrary && this.has(pid))
  }
}
