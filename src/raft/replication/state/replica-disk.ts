/** Operations on the disk of a replica: taking snapshots, compacting, and measuring its size. */
import type { DiskUse, Storage } from '../../consensus/log/storage.ts'
import { Observable, Subject, concatMap, map, merge, take } from 'rxjs'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { CompactionReport } from '../admin/report.ts'
import type { ReplicaDriver } from '../replica-driver.ts'
import type { SavedSnapshot } from '../../consensus/log/saved-state.ts'

/** The disk of one replica. Its calls error when the replica ends. */
export class ReplicaDisk {
  /** Emits whenever a snapshot does not fit, however short the log is. */
  readonly outOfSpace = new Subject<void>()
  readonly #driver: ReplicaDriver
  readonly #storage: Storage
  readonly #ended = new Subject<never>()

  constructor(driver: ReplicaDriver, storage: Storage) {
    this.#driver = driver
    this.#storage = storage
  }

  /** See `Replica.snapshot`. */
  snapshot(how: 'take' | 'compact' = 'take'): Observable<SavedSnapshot> {
    return this.#call((done) => this.#driver.snapshot(how, done))
  }

  /** Takes a snapshot, and discards the log entries that it includes. */
  compact(): Observable<CompactionReport> {
    const compacted = this.snapshot('compact').pipe(
      concatMap(({ bytes }) => this.measure().pipe(map((after) => ({ bytes, after })))),
    )
    return this.measure().pipe(
      concatMap((before) =>
        compacted.pipe(
          map(({ bytes, after }) => {
            return {
              bytesBefore: before.folderBytes,
              bytes: after.folderBytes,
              snapshotBytes: bytes,
            }
          }),
        ),
      ),
    )
  }

  measure(): Observable<DiskUse> {
    return this.#call((done) => {
      if (this.#driver.membership !== undefined) this.#storage.measure(done)
      else
        done(
          new ClusterError(
            'NOT_READY',
            'the replica is still opening its storage: try again later',
          ),
        )
    })
  }

  close(error: ClusterError): void {
    this.outOfSpace.complete()
    this.#ended.error(error)
  }

  #call<T>(start: (done: (outcome: T | ClusterError) => void) => void): Observable<T> {
    const call = new Observable<T>((subscriber) =>
      start((outcome) =>
        outcome instanceof ClusterError ? subscriber.error(outcome) : subscriber.next(outcome),
      ),
    )
    return merge(this.#ended, call).pipe(take(1))
  }
}
