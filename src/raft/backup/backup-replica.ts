/** The function `backupReplica`, for any state machine. */
import { staleBackupError } from '../replication/state/stale-state.ts'
import { A_STRING, checkArgument, invalidArgument } from '../../common/model/check-arguments.ts'
import type { ReadOptions, Replica, SnapshotSummary } from '../replication/replica.ts'
import { type ReplicaImage, writeImage } from './replica-image.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { OpenReplica } from '../replication/live-replica.ts'
import { firstValueFrom } from 'rxjs'
import { messageOf } from '../../common/base/thrown-text.ts'

/**
 * Saves a replica's state at a single log index to a file. The state is encoded as for a snapshot:
 * see `StateMachine.save`.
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
  let unwritten: Iterator<Uint8Array> | undefined
  const capture = (_: unknown, index: number): ReplicaImage => {
    if (index === 0) throw new ClusterError('NOT_READY', 'the replica has no data yet')
    if (options.mode === 'local' && replica.mayBeStale) throw staleBackupError()
    const { membership, parts } = replica.saveState()
    unwritten = parts
    const last = { index, term: replica.status.value.term }
    return { group: replica.group, last, membership, parts: { [Symbol.iterator]: () => parts } }
  }
  // A command's subscriber runs in the middle of a block. A block is applied synchronously, so it
  // has ended after one microtask.
  if (replica.isInBlock) await Promise.resolve()
  try {
    const image = await firstValueFrom(replica.read(capture, options))
    return { index: image.last.index, bytes: await writeImage(file, image) }
  } catch (cause) {
    if (cause instanceof ClusterError) throw cause
    const message = `cannot save the replica's state: ${messageOf(cause)}`
    throw new ClusterError('SNAPSHOT_FAILED', message, { cause })
  } finally {
    unwritten?.return?.()
  }
}
