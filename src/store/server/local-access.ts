/** Reads and writes a store through the replica of this process. */
import {
  type Observable,
  concat,
  concatMap,
  defer,
  ignoreElements,
  map,
  merge,
  share,
  throwError,
} from 'rxjs'
import { type StoreAccess, compactedError } from '../client/store-access.ts'
import type { StoreCommand, StoreResult } from '../state/store-command.ts'
import type { ChangeBatch } from '../state/store-query.ts'
import { ClusterError } from '../../model/cluster-error.ts'
import type { OpenReplica } from '../../replication/open-replica.ts'
import type { Revision } from '../state/store-command.ts'
import type { StoreMachine } from './store-machine.ts'
import type { StoreState } from '../state/store-state.ts'

/** The replica of a store. */
export type StoreReplica = OpenReplica<StoreState, StoreCommand, StoreResult>

/** Creates the access of a process that has a replica. */
export function localAccess(replica: StoreReplica, machine: StoreMachine): LocalAccess {
  const state = replica.read((present) => present, { mode: 'local' })
  const closed = throwError(() => new ClusterError('CLOSED', 'the store is closed'))
  const end = concat(replica.status.pipe(ignoreElements()), closed)
  // One read for all watchers: a change is as cheap for a thousand of them as it can be.
  const states = merge(end, merge(machine.changed, replica.restored).pipe(concatMap(() => state)))
  const later = states.pipe(share())
  return {
    propose: (command) => replica.propose(command),
    read: (query, mode) => replica.read((present) => present.read(query), { mode }),
    changes: (prefix, first, _, bytesMax) =>
      defer(() => {
        let next = first
        const pull = (present: StoreState): ChangeBatch => {
          const batch = present.changes(prefix, next, bytesMax)
          if (batch === undefined) throw compactedError(next)
          next = batch.next
          return batch
        }
        return merge(state, later).pipe(map(pull))
      }),
  }
}

/** Its batches of changes can be limited in size, for messages. */
export interface LocalAccess extends StoreAccess {
  changes(
    prefix: string,
    first: Revision,
    last?: Revision,
    bytesMax?: number,
  ): Observable<ChangeBatch>
}
