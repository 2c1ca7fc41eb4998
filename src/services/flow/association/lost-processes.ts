/**
 * Remembers the peer processes that this node has lost, and builds the greeting for their return.
 */
import { remember } from '../../../common/base/remember.ts'
import type { Incarnation } from '../../../common/model/envelope.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { LOST_PROCESS_MS } from '../tuning.ts'
import type { Association, Greeting, Loss } from './association.ts'
import type { StallClock } from './stall-clock.ts'

/**
 * The most lost processes to remember, since crashed ones never return. Covers the largest cluster
 * tested without NATS.
 */
const LOST_PROCESSES_MAX = 1_024

/**
 * The state kept for a lost peer process until its directory records are loaded again. It may
 * outlive several associations.
 */
export type LostProcess = Readonly<Entry>

interface Entry {
  readonly incarnation: Incarnation
  /**
   * When this node woke, in `StallClock.runningMs`. Set only if it stalled just before the loss.
   */
  readonly wokenMs: number | undefined
  /**
   * When the loss occurred, in `StallClock.runningMs`. Set only if either node may have stalled.
   */
  readonly silentMs: number | undefined
  /** The value of `LostProcesses.writes` at the time of the loss. */
  readonly writes: number
  /**
   * Whether this node has been without any peer since the loss, and has not caught up. See
   * `Isolation`.
   */
  wasAlone: boolean
  /** The services that the process offered. Recorded only by a node with retained topics. */
  offers: readonly string[] | undefined
}

/** The lost processes that may still be running. */
export class LostProcesses {
  readonly #all = new Map<Pid, Entry>()
  readonly all: ReadonlyMap<Pid, LostProcess> = this.#all
  /**
   * Counts this node's writes to retained topics. Writes are not counted while the node is catching
   * up after a stall or an outage, when it starts no calls.
   */
  writes = 0
  readonly #pid: Pid
  readonly #clock: StallClock
  readonly #associations: ReadonlySet<Association>

  constructor(pid: Pid, clock: StallClock, associations: ReadonlySet<Association>) {
    this.#pid = pid
    this.#clock = clock
    this.#associations = associations
  }

  /** The unreachable peers that may still be running, because they went silent without closing. */
  get silent(): Pid[] {
    const sinceMs = this.#clock.runningMs - LOST_PROCESS_MS
    const lost = [...this.all].filter(([, { silentMs = -Infinity }]) => silentMs > sinceMs)
    const away = [...this.#associations].filter(
      ({ carrier }) => carrier.isAway && carrier.wasSilent,
    )
    return [...new Set([...lost.map(([pid]) => pid), ...away.map(({ pid }) => pid)])]
  }

  of({ pid, incarnation }: Association): LostProcess | undefined {
    const lostProcess = this.all.get(pid)
    return lostProcess?.incarnation === incarnation ? lostProcess : undefined
  }

  lost(association: Association, { reason }: Loss): void {
    const { pid, incarnation } = association
    if (reason === 'closed' || reason === 'peer-restarted') this.#all.delete(pid)
    else if (this.of(association) === undefined) {
      const wokenMs = this.#clock.explainsLoss ? this.#clock.wokenMs : undefined
      const isSilent = association.carrier.wasSilent || wokenMs !== undefined
      const silentMs = isSilent ? this.#clock.runningMs : undefined
      const lostProcess = {
        incarnation,
        wokenMs,
        silentMs,
        writes: this.writes,
        wasAlone: false,
        offers: undefined,
      }
      remember(this.#all, pid, lostProcess, LOST_PROCESSES_MAX)
    }
    for (const other of this.#associations) if (other.pid !== this.#pid) return
    for (const lostProcess of this.#all.values()) lostProcess.wasAlone = true
  }

  /**
   * Stores the services that a peer offered when it was first lost. Later calls are ignored,
   * because the peer may hide its offers in a later association.
   */
  noteOffers(association: Association, offers: readonly string[]): void {
    const lostProcess: Entry | undefined = this.of(association)
    if (lostProcess !== undefined) lostProcess.offers ??= offers
  }

  /**
   * Clears `wasAlone` for all lost processes, because fetching the retained topics once covers them
   * all.
   *
   * @param ended processes that are no longer listed here, but are still rejoining
   */
  noteCatchUp(ended: Iterable<LostProcess>): void {
    const entries: Entry[] = [...this.#all.values(), ...ended]
    for (const lostProcess of entries) lostProcess.wasAlone = false
  }

  /**
   * Forgets a lost process once its records have loaded again.
   * @returns its entry, if it was lost
   */
  end(association: Association): LostProcess | undefined {
    const lostProcess = this.of(association)
    this.#all.delete(association.pid)
    return lostProcess
  }

  /**
   * Returns the greeting for a returning peer, or undefined if this node had not lost that process.
   */
  greetingFor(
    association: Association,
    isInDoubt: (one: Association) => boolean,
  ): Greeting | undefined {
    const lostProcess = this.of(association)
    if (lostProcess === undefined) return undefined
    // Report a stall to the peer only just after waking. Any later, this node may already have
    // served calls for the peer's `oneOf` keys.
    const hasWoken = this.#clock.isWithinCatchUp(lostProcess.wokenMs)
    const reachablePeers = [...this.#associations]
      .filter((one) => !one.carrier.isAway && !(hasWoken && isInDoubt(one)))
      .map(({ pid }) => pid)
      .filter((pid) => pid !== this.#pid && pid !== association.pid)
    return { reachablePeers, wasFrozen: hasWoken && lostProcess.writes === this.writes }
  }
}
