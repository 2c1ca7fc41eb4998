/** Tracks the peers from which this node is fetching retained entries, across all its topics. */
import { type Observable, defer, finalize } from 'rxjs'
import { countIn } from '../../../../common/base/count-in.ts'
import type { Pid } from '../../../../common/model/pid.ts'

/** The fetch requests that have been sent, and whose answers have not ended yet. */
export class OpenFetches {
  /** The number of open fetches from each peer. A peer with none has no entry. */
  readonly #counts = new Map<Pid, number>()

  /** The peers that have yet to finish answering a fetch. */
  get pids(): Pid[] {
    return [...this.#counts.keys()]
  }

  /** Returns `fetch`, which counts as an open fetch from node `pid` while it is subscribed. */
  track<T>(pid: Pid, fetch: Observable<T>): Observable<T> {
    return defer(() => {
      countIn(this.#counts, pid, 1)
      return fetch.pipe(finalize(() => countIn(this.#counts, pid, -1)))
    })
  }
}
