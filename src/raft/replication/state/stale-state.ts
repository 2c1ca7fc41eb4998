/**
 * The messages about a state that may be older than the one that its replica had before a crash.
 */
import { ClusterError } from '../../../common/model/cluster-error.ts'

/** The last part of a warning about stale reads. */
export const STALE_READS =
  'local reads may be stale: they may miss writes made since the last snapshot'

/** Creates the error that refuses a backup of a possibly stale state. */
export function staleBackupError(): ClusterError {
  const problem =
    'the replica has not found a leader since its crash, and may be missing writes that it ' +
    'applied before the crash'
  const advice =
    'bring a majority back online, or stop the replica and save everything in its folder with ' +
    '"store recover FOLDER --backup FILE" (recoverReplica)'
  return new ClusterError('NOT_READY', `${problem}: ${advice}`)
}
