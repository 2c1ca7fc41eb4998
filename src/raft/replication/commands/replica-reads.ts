/** Holds the reads of a replica until its state may serve them. */
import type { ClusterError } from '../../../common/model/cluster-error.ts'
import { Observable } from 'rxjs'
import type { ReadOptions } from '../replica.ts'

/** A read that waits. */
export interface Read {
  serve(): void
  fail(error: ClusterError): void
}

/** What the reads need from their replica. */
export interface ReadSource {
  /** Whether a local read can be served. */
  hasState(): boolean
  onLocalRead(): void
  /**
   * Returns the error for a read that would otherwise wait forever, as when the replica is closed
   * or removed.
   */
  refusal(): ClusterError | undefined
  /** Calls the read's `serve` once the read is linearizable. */
  confirm(read: Read, mayUseLease: boolean): void
}

/** The reads of one replica. */
export class ReplicaReads {
  readonly #source: ReadSource
  readonly #local = new Set<Read>()
  readonly #confirming = new Set<Read>()

  constructor(source: ReadSource) {
    this.#source = source
  }

  /** See `Replica.read`. */
  read<T>(look: () => T, mode: ReadOptions['mode']): Observable<T> {
    return new Observable((subscriber) => {
      const read: Read = {
        serve: () => {
          if (subscriber.closed) return
          if (mode === 'local') this.#source.onLocalRead()
          try {
            subscriber.next(look())
            subscriber.complete()
          } catch (error) {
            subscriber.error(error)
          }
        },
        fail: (error) => subscriber.error(error),
      }
      if (mode === 'local' && this.#source.hasState()) return read.serve()
      const refusal = this.#source.refusal()
      if (refusal !== undefined) return read.fail(refusal)
      const waiting = mode === 'local' ? this.#local : this.#confirming
      waiting.add(read)
      if (mode !== 'local') this.#source.confirm(read, mode === 'lease')
      return () => waiting.delete(read)
    })
  }

  /** Serves the waiting local reads, if the state is now available. */
  serveLocal(): void {
    if (this.#local.size === 0 || !this.#source.hasState()) return
    for (const read of this.#local) {
      this.#local.delete(read)
      read.serve()
    }
  }

  /** Fails all waiting reads. */
  fail(error: ClusterError): void {
    for (const read of [...this.#local, ...this.#confirming]) read.fail(error)
  }
}
