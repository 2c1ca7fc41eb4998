/**
 * Aborts a restore that does not fit on this replica's disk, before a full disk stops the store.
 */
import { EMPTY, type Observable, catchError, filter, map, merge, mergeMap } from 'rxjs'
import type { StoreCommand } from '../state/store-command.ts'
import type { StoreReplica } from './store-machine.ts'

/** Overhead per key in a snapshot, excluding the key and its value. */
export const SAVED_KEY_BYTES = 24

/** Emits the `revoke` command that aborts the current restore, if the disk is too small for it. */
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
          // Until the restore commits, a snapshot contains both the current and the restored keys.
          // The disk must have room for two snapshots.
          const snapshotBytes = state.bytes + SAVED_KEY_BYTES * state.count + bytes
          const isSame = (state.staged?.first ?? 0) >= floor
          return isSame && 2 * snapshotBytes + smallLogBytes > folderBytes + freeBytes
        }),
        // Ignore the error, because a replica that has stopped reports that itself.
        catchError(() => EMPTY),
      ),
    ),
  )
  // Also abort when a snapshot runs out of space. Only that reveals a quota, or a disk that other
  // programs fill.
  return merge(tooLarge, replica.disk.outOfSpace).pipe(
    map(() => replica.state.staged?.lease),
    filter((lease) => lease !== undefined),
    map((lease) => ({ type: 'revoke', lease, noRoomAt: replica.pid })),
  )
}
