/** Drops a restore that does not fit on this replica's disk, before it stops the store. */
import { EMPTY, type Observable, catchError, filter, map, merge, mergeMap } from 'rxjs'
import type { StoreCommand } from '../state/store-command.ts'
import type { StoreReplica } from './store-machine.ts'

/** What a snapshot needs for a key, beside its name and value. */
export const SAVED_KEY_BYTES = 24

/** Emits the command that drops the restore in progress. */
export function restoreRefusals(
  replica: StoreReplica,
  commands: Observable<StoreCommand>,
): Observable<StoreCommand> {
  const tooLarge = commands.pipe(
    filter((command) => command.type === 'restore-begin'),
    mergeMap(({ floor, bytes = 0 }) =>
      replica.disk.measure().pipe(
        filter(({ folderBytes, freeBytes, smallLogBytes }) => {
          const { state } = replica
          // Until the restore commits, a snapshot has the present keys too. A disk holds two snapshots.
          const snapshotBytes = state.bytes + SAVED_KEY_BYTES * state.count + bytes
          const isSame = (state.staged?.first ?? 0) >= floor
          return isSame && 2 * snapshotBytes + smallLogBytes > folderBytes + freeBytes
        }),
        // The replica reports its own end.
        catchError(() => EMPTY),
      ),
    ),
  )
  // A quota, or a disk that others fill, shows only when a snapshot fails.
  return merge(tooLarge, replica.disk.outOfSpace).pipe(
    map(() => replica.state.staged?.lease),
    filter((lease) => lease !== undefined),
    map((lease) => ({ type: 'revoke', lease, noRoomAt: replica.pid })),
  )
}
