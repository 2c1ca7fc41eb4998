/** The functions `backupReplica` and `restoreReplica`, for any state machine. */
import { staleBackupError } from '../replication/stale-state.ts'
import { A_STRING, checkArgument, checkOptions, invalidArgument } from '../model/check-arguments.ts'
import { NEW_GROUP_RULES, type NewGroupOptions, foundGroup } from './found-group.ts'
import type { ReadOptions, Replica, SnapshotSummary } from '../replication/replica.ts'
import { type ReplicaImage, imageParts, verifyImage, writeImage } from './replica-image.ts'
import { isStoreImage, renewedStore } from './store-image.ts'
import { ClusterError } from '../model/cluster-error.ts'
import { OpenReplica } from '../replication/live-replica.ts'
import { firstValueFrom } from 'rxjs'
import { messageOf } from '../base/thrown-text.ts'
import { withInput } from './safe-files.ts'

/**
 * Saves the state of a replica at one log index to a file, while commands go on.
 *
 * ```ts usage
 * const { index, bytes } = await backupReplica(replica, 'counter.backup')
 * ```
 *
 * The file has mode 0600, and replaces an existing one only when it is complete and synced. Like
 * `read`, it waits for a majority unless `mode` is `local`.
 *
 * @throws ClusterError `STORAGE_FAILED` if the file cannot be written, `SNAPSHOT_FAILED` if the
 *   state cannot be saved, and the errors of `read`
 */
export async function backupReplica<State, Command, Result>(
  replica: Replica<State, Command, Result>,
  file: string,
  options: ReadOptions = {},
): Promise<SnapshotSummary> {
  if (!(replica instanceof OpenReplica)) {
    throw invalidArgument('backupReplica', ['replica: expected the result of openReplica'])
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
    throw new ClusterError('SNAPSHOT_FAILED', `the state cannot be saved (${messageOf(cause)})`, {
      cause,
    })
  }
}

/**
 * Verifies a file of `backupReplica`, and writes the folders of a new group that starts with its
 * state. Indexes, and so the tokens of `whileLeader`, continue above the time in microseconds.
 *
 * ```ts usage
 * await restoreReplica('counter.backup', { to: 'restored', members: [1, 2, 3] })
 * ```
 *
 * A copy of the file `snapshot` from a replica's folder works too, with the option `group`.
 *
 * @returns the folders, in the order of the members
 * @throws ClusterError `BACKUP_INVALID`, `RESTORE_FAILED` if a folder exists, and `STORAGE_FAILED`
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
      throw invalidArgument('restoreReplica', [`group: expected a name, since ${file} has none`])
    }
    const image = (): ReplicaImage => ({ group, last, membership, parts: imageParts(handle, file) })
    // A backup that carries a log is of a custom machine, whatever its commands look like.
    const isStore = await isStoreImage(image(), { bySnapshotOnly: true })
    return foundGroup(isStore ? await renewedStore(image()) : image(), options)
  })
}
