/**
 * Fetches retained values from a returning peer before that peer replays its kept messages. On a
 * slow link, the replay would delay the fetch, and a closing peer may have the only copy of a value.
 */
import { type Observable, type Subscription, defer, finalize, first, interval } from 'rxjs'
import { countIn } from '../../../../common/base/count-in.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Association } from '../../association/association.ts'
import type { Flow } from '../../flow.ts'
import { GRACE_MS } from '../../tuning.ts'

/** How often to check whether the peer has finished its answer to a fetch. */
const POLL_MS = 50

/** Delays the replay of each returning peer while that peer answers a fetch. */
export class ReplayDelays {
  readonly #flow: Flow
  /** The number of open fetches from each peer. A peer with none has no entry. */
  readonly #openFetches = new Map<Pid, number>()

  constructor(flow: Flow) {
    this.#flow = flow
  }

  /** Returns `fetch`, which counts as an open fetch from node `pid` while it is subscribed. */
  track<T>(pid: Pid, fetch: Observable<T>): Observable<T> {
    return defer(() => {
      countIn(this.#openFetches, pid, 1)
      return fetch.pipe(finalize(() => countIn(this.#openFetches, pid, -1)))
    })
  }

  /**
   * Asks a peer that has kept messages to delay their replay. The peer's records start the fetch, so
   * the delay lasts at least until they have arrived. Live messages wait behind the replay, so the
   * delay ends after `GRACE_MS`, unless the peer is closing.
   */
  begin(association: Association): Subscription | undefined {
    const { mesh, directory, offlineQueues } = this.#flow
    if (offlineQueues?.covers(association) !== true) return undefined
    const untilMs = mesh.clock.runningMs + GRACE_MS
    const isOver = (): boolean =>
      association.isEnded ||
      (directory.isCurrent(association) && !this.#openFetches.has(association.pid)) ||
      (mesh.clock.runningMs >= untilMs && !association.isClosing)
    offlineQueues.replays.defer(association)
    return interval(POLL_MS, mesh.environment.scheduler)
      .pipe(first(isOver))
      .subscribe(() => offlineQueues.replays.admit(association))
  }
}
