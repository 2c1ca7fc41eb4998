/** What is said about a state that may be older than one which its replica had before a crash. */
import { ClusterError } from '../../../common/model/cluster-error.ts'

/** The end of a warning. */
export const STALE_READS =
  'local reads may be stale: they may miss writes made since the last snapshot'

/** Creates the error of a backup of such a state. */
export function staleBackupError(): ClusterError {
  const problem =
    'the replica has not found a leader since its crash, and may be missing writes that it ' +
    'applied before the crash'
  const advice =
    'bring a majority back online, or stop the replica and save everything in its folder with ' +
    '"store recover FOLDER --backup FILE" (recoverReplica)'
  return new ClusterError('NOT_READY', `${problem}: ${advice}`)
}
