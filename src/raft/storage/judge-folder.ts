/** Decides what a folder holds and what it has lost, for a replica that opens and for `inspect`. */
import { type Index, isAsNew } from '../consensus/raft/raft-log.ts'
import { type RecoveredLog, recoverLog } from './format/recovery.ts'
import { SNAPSHOT_FILE, checkSnapshot } from './snapshot-file.ts'
import type { Checksum } from '../../common/codec/bytes/checksum.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { Files } from '../../common/ports/files.ts'
import type { LogReader } from './log-reader.ts'
import type { SavedIdentity } from './identity-file.ts'
import type { SavedSnapshot } from '../consensus/log/saved-state.ts'
import type { Steps } from '../../common/files/steps.ts'
import { segmentsOf } from './segments.ts'

/** The log and the snapshot of a folder. It is `recovering` if it has lost entries. */
export interface FolderVerdict extends RecoveredLog {
  readonly snapshot: SavedSnapshot | undefined
  /** The last entry that any run has noted as committed, if the log has it. */
  readonly commitIndex: Index | undefined
}

/**
 * Verifies every checksum, and writes nothing.
 *
 * @throws ClusterError `STORAGE_FOREIGN`
 */
export function* judgeFolder(
  { files, checksum, reader }: { files: Files; checksum: Checksum; reader: LogReader },
  names: readonly string[],
  { logId, segment, checkpoint, committed }: SavedIdentity,
  memoryBytesMax: number,
): Steps<FolderVerdict> {
  const snapshot = names.includes(SNAPSHOT_FILE) ? yield* checkSnapshot(files, checksum) : undefined
  const { first, end: endSegment } = segmentsOf(names)
  const firstSegment = snapshot === undefined ? first : Math.max(first, segment)
  const logFiles = { firstSegment, endSegment, snapshot }
  const recovered = yield* reader.run(
    recoverLog(logFiles, { checksum, logId }, memoryBytesMax, checkpoint),
  )
  if (recovered.isSnapshotForeign) {
    throw new ClusterError(
      'STORAGE_FOREIGN',
      'the file "snapshot" belongs to a different group than the log: put this replica\'s own ' +
        'snapshot back, or replace the replica with one that has an empty folder',
    )
  }
  const { log, recovering = log.last } = recovered
  const { term = 0, index = 0 } = committed ?? {}
  const commitIndex = committed && log.termAt(index) === term ? index : undefined
  const verdict = { ...recovered, snapshot, commitIndex }
  if (isAsNew(recovering, { term, index })) return verdict
  // The lost records may have begun that term.
  const promised = term > recovered.term ? { term, votedFor: undefined } : {}
  return { ...verdict, ...promised, recovering: { term, index } }
}
