/** Paces the questions of a node. */
import { type Observable, Subject, type Subscription, finalize, mergeMap } from 'rxjs'
import type { Peer } from '../../common/model/peer.ts'

/**
 * Each answer starts several handshakes. If many nodes start on few cores and ask all others at
 * once, every handshake exceeds its time limit, and they begin again without end.
 */
export const ASKS_AT_ONCE = 2

/** Works on a few peers at a time, and holds each endpoint once. */
export class AskQueue {
  /** Unsubscribing ends the work. */
  readonly running: Subscription
  readonly #endpoints = new Set<string>()
  readonly #added = new Subject<Peer>()

  constructor(work: (peer: Peer) => Observable<unknown>) {
    const take = (peer: Peer): Observable<unknown> =>
      work(peer).pipe(finalize(() => this.#endpoints.delete(peer.endpoint)))
    this.running = this.#added.pipe(mergeMap(take, ASKS_AT_ONCE)).subscribe()
  }

  get isEmpty(): boolean {
    return this.#endpoints.size === 0
  }

  add(peer: Peer): void {
    if (this.#endpoints.has(peer.endpoint)) return
    this.#endpoints.add(peer.endpoint)
    this.#added.next(peer)
  }
}
