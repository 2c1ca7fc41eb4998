/** What a store reads and writes through: the replica of this process, or those of others. */
import type { ChangeBatch, StoreAnswer, StoreQuery } from '../state/store-query.ts'
import type { Revision, StoreCommand, StoreResult } from '../state/store-command.ts'
import { ClusterError } from '../../model/cluster-error.ts'
import type { Observable } from 'rxjs'
import type { ReadOptions } from '../../replication/replica.ts'

/** How current an answer must be: see `ReadOptions`. */
export type ReadMode = NonNullable<ReadOptions['mode']>

/** The group behind a store. */
export interface StoreAccess {
  /** Proposes a command once, at the first subscription, and emits its result. */
  propose(command: StoreCommand): Observable<{ readonly result: StoreResult }>
  /** Asks at each subscription, and emits one answer. */
  read(query: StoreQuery, mode: ReadMode): Observable<StoreAnswer>
  /**
   * Emits the changes from a revision on: those that are there, then later ones. Errors with
   * `REVISION_COMPACTED` where some are forgotten.
   *
   * @param last a batch without changes is emitted once it is behind this revision
   */
  changes(prefix: string, first: Revision, last?: Revision): Observable<ChangeBatch>
}

/** Creates the error of a watcher that has fallen too far behind. */
export function compactedError(first: Revision): ClusterError {
  const advice = 'read the state again, as watchAll does'
  const message = `the changes from revision ${first} on are forgotten: ${advice}`
  return new ClusterError('REVISION_COMPACTED', message)
}
