/** The function `restoreReplica`, for any state machine. */
import {
  A_STRING,
  checkArgument,
  checkOptions,
  invalidArgument,
} from '../../common/model/check-arguments.ts'
import { NEW_GROUP_RULES, type NewGroupOptions, foundGroup } from './found-group.ts'
import { type ReplicaImage, imageParts, verifyImage } from './replica-image.ts'
import { withInput } from './safe-files.ts'
import { isStoreImage, renewedStore, storeOf } from './store-image.ts'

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
    // Judge by the snapshot alone: a backup that carries log entries belongs to a custom machine,
    // whatever its commands look like.
    const isStore = await isStoreImage(image(), { bySnapshotOnly: true })
    if (!isStore) return foundGroup(image(), options)
    return foundGroup(renewedStore(image(), (await storeOf(image())).state), options)
  })
}
