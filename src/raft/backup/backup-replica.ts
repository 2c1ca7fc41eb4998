/** The functions `backupReplica` and `restoreReplica`, for any state machine. */
import { staleBackupError } from '../replication/state/stale-state.ts'
import {
  A_STRING,
  checkArgument,
  checkOptions,
  invalidArgument,
} from '../../common/model/check-arguments.ts'
import { NEW_GROUP_RULES, type NewGroupOptions, foundGroup } from './found-group.ts'
import type { ReadOptions, Replica, SnapshotSummary } from '../replication/replica.ts'
import { type ReplicaImage, imageParts, verifyImage, writeImage } from './replica-image.ts'
import { isStoreImage, renewedStore, storeOf } from './store-image.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { OpenReplica } from '../replication/live-replica.ts'
import { firstValueFrom } from 'rxjs'
import { messageOf } from '../../common/base/thrown-text.ts'
import { withInput } from './safe-files.ts'

/**
 * Saves a replica's state at a single log index to a file, without blocking commands.
 *
 * ```ts usage
 * const { index, bytes } = await backupReplica(replica, 'counter.backup')
 * ```
 *
 * The file is created with mode 0600, and replaces an existing file only after it is complete and
 * synced. Like `read`, the backup waits for a majority unless `mode` is `local`.
 *
 * @throws ClusterError `STORAGE_FAILED` if the file cannot be written, `SNAPSHOT_FAILED` if the
 *   state cannot be saved, or any error that `read` can produce
 */
export async function backupReplica<State, Command, Result>(
  replica: Replica<State, Command, Result>,
  file: string,
  options: ReadOptions = {},
): Promise<SnapshotSummary> {
  if (!(replica instanceof OpenReplica)) {
    throw invalidArgument('backupReplica', ['replica: expected a replica returned by openReplica'])
  }
  checkArgument('backupReplica', 'file', file, A_STRING)
  const capture = (_: unknown, index: number): ReplicaImage => {
    if (index === 0) throw new ClusterError('NOT_READY', 'the replica has no data yet')
    if (options.mode === 'local' && replica.mayBeStale) throw staleBackupError()
    const { membership, parts } = replica.saveState()
    const last = { index, term: replica.status.value.term }
    return { group: replica.group, last, membership, parts: { [Symbol.iterator]: () => parts } }
  }
  try {
    const image = await firstValueFrom(replica.read(capture, options))
    return { index: image.last.index, bytes: await writeImage(file, image) }
  } catch (cause) {
    if (cause instanceof ClusterError) throw cause
    const message = `cannot save the replica's state: ${messageOf(cause)}`
    throw new ClusterError('SNAPSHOT_FAILED', message, { cause })
  }
}

/**
 * Verifies a file written by `backupReplica`, and creates the folders for a new group that starts
 * from the saved state. Log indexes, and therefore `whileLeader` tokens, resume from a value above
 * the current Unix time in microseconds.
 *
 * ```ts usage
 * await restoreReplica('counter.backup', { to: 'restored', members: [1, 2, 3] })
 * ```
 *
 * You can also pass a copy of the `snapshot` file from a replica's folder, if you set `group`.
 *
 * @returns the new folders, in the same order as the members
 * @throws ClusterError `BACKUP_INVALID`, `RESTORE_FAILED` if a folder already exists, or
 *   `STORAGE_FAILED`
 */
export async function restoreReplica(
  file: string,
  options: NewGroupOptions,
): Promise<readonly string[]> {
  checkArgument('restoreReplica', 'file', file, A_STRING)
  checkOptions('restoreReplica', options, { required: { to: A_STRING }, optional: NEW_GROUP_RULES })
  return withInput(file, async (handle) => {
    const { group = options.group, last, membership } = await verifyImage(handle, file)
    if (group === undefined) {
      throw invalidArgument('restoreReplica', [
        `group: this option is required, because ${file} does not record the group's name`,
      ])
    }
    const image = (): ReplicaImage => ({ group, last, membership, parts: imageParts(handle, file) })
    // A backup that carries a log is of a custom machine, whatever its commands look like.
    const isStore = await isStoreImage(image(), { bySnapshotOnly: true })
    if (!isStore) return foundGroup(image(), options)
    return foundGroup(renewedStore(image(), (await storeOf(image())).state), options)
  })
}
