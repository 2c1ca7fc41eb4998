/** What a node remembers of the processes that it has lost, and what it tells them when they return. */
import { remember } from '../../../common/base/remember.ts'
import type { Incarnation } from '../../../common/model/envelope.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { LOST_PROCESS_MS } from '../tuning.ts'
import type { Association, Greeting, Loss } from './association.ts'
import type { StallClock } from './stall-clock.ts'

/** A process that has crashed never returns. This many cover the largest tested cluster. */
const LOST_PROCESSES_MAX = 1_024

/**
 * What is known of a process from its loss until its records are in again. Further associations may
 * open and end in between.
 */
export type LostProcess = Readonly<Entry>

interface Entry {
  readonly incarnation: Incarnation
  /** If this node had stalled just before the loss: the `StallClock.runningMs` at which it woke. */
  readonly wokenMs: number | undefined
  /** If either node may have stalled: the `StallClock.runningMs` of the loss. */
  readonly silentMs: number | undefined
  /** `LostProcesses.writes` at the loss. */
  readonly writes: number
  /** Whether this node has been without any peer since, and has not caught up. See `Isolation`. */
  wasAlone: boolean
  /** The services that the process had offered. Only a node with retained topics notes them. */
  offers: readonly string[] | undefined
}

/** The lost processes that may still be running. */
export class LostProcesses {
  readonly #all = new Map<Pid, Entry>()
  readonly all: ReadonlyMap<Pid, LostProcess> = this.#all
  /** Counts the retained writes of this node, except while it catches up and starts no call. */
  writes = 0
  readonly #pid: Pid
  readonly #clock: StallClock
  readonly #associations: ReadonlySet<Association>

  constructor(pid: Pid, clock: StallClock, associations: ReadonlySet<Association>) {
    this.#pid = pid
    this.#clock = clock
    this.#associations = associations
  }

  /** The peers that are out of reach without a sign that they have ended. */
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

  /** Keeps the offers of the first loss: in a later association, the peer may have hidden them. */
  noteOffers(association: Association, offers: readonly string[]): void {
    const lostProcess: Entry | undefined = this.of(association)
    if (lostProcess !== undefined) lostProcess.offers ??= offers
  }

  /**
   * Clears `wasAlone` of all lost processes, because one catch-up serves them all.
   *
   * @param ended those that have returned, and are still being taken back
   */
  noteCatchUp(ended: Iterable<LostProcess>): void {
    const entries: Entry[] = [...this.#all.values(), ...ended]
    for (const lostProcess of entries) lostProcess.wasAlone = false
  }

  /** Forgets a lost process whose records are in. @returns what was known of it, if it was lost */
  end(association: Association): LostProcess | undefined {
    const lostProcess = this.of(association)
    this.#all.delete(association.pid)
    return lostProcess
  }

  /** Returns undefined unless this node had lost that process. */
  greetingFor(
    association: Association,
    isInDoubt: (one: Association) => boolean,
  ): Greeting | undefined {
    const lostProcess = this.of(association)
    if (lostProcess === undefined) return undefined
    // A node that has run for longer may have served the peer's keys meanwhile.
    const hasWoken = this.#clock.isWithinCatchUp(lostProcess.wokenMs)
    const reachablePeers = [...this.#associations]
      .filter((one) => !one.carrier.isAway && !(hasWoken && isInDoubt(one)))
      .map(({ pid }) => pid)
      .filter((pid) => pid !== this.#pid && pid !== association.pid)
    return { reachablePeers, wasFrozen: hasWoken && lostProcess.writes === this.writes }
  }
}
