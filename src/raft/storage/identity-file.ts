/**
 * The file `identity`, which records the owner of the log and the log's state at the last start.
 *
 *     {"format":1,"group":"orders","pid":1,"replicaId":…,"logId":…,"incarnations":[…],…}
 *     8c03a5f1
 *
 * The second line is the checksum of the first one. The file is replaced as a whole: at each start
 * and, if needed, at `close`, with a snapshot or for a new format.
 */
import type { LogPosition } from '../consensus/raft/raft-log.ts'
import type { Files } from '../../common/ports/files.ts'
import { readCheckedLine, replaceCheckedLine } from '../../common/files/checked-file.ts'
import type { Steps } from '../../common/files/steps.ts'
import type { Checksum } from '../../common/codec/bytes/checksum.ts'
import type { LogCheckpoint } from './format/recovery.ts'
import type { Pid } from '../../common/model/pid.ts'

/** The format version of the folder, which covers this file and the records. */
export const STORAGE_FORMAT = 1
/**
 * The format of a folder whose memberships may have a version. An older release would mistake such
 * a record for damage and truncate the log, so this number makes it refuse the folder.
 */
export const VERSIONED_FORMAT = 2
/** The name of the file. */
export const IDENTITY_FILE = 'identity'

/** The content of the identity file. */
export interface SavedIdentity {
  readonly format: number
  readonly group: string
  readonly pid: Pid
  readonly replicaId: number
  readonly logId: number
  /** See `ReplicaIdentity`. */
  readonly incarnations: readonly number[]
  readonly checkpoint: LogCheckpoint
  /**
   * All entries after the snapshot are in this segment or later ones, so startup need not read
   * earlier segments.
   */
  readonly segment: number
  /**
   * The last entry that is known to be committed. `incarnation` identifies the run that closed with
   * it marked as valid for local reads, if any.
   */
  readonly committed?: LogPosition & { readonly incarnation: number | undefined }
  /**
   * The end of the log when the replica stopped because a leader would overwrite committed entries:
   * see `Raft.isDisputed`.
   */
  readonly disputed?: LogPosition | undefined
}

/**
 * Reads the identity file. Returns undefined if it is damaged. For a newer format, only `format`
 * can be relied on.
 */
export function* readIdentity(
  files: Files,
  checksum: Checksum,
): Steps<SavedIdentity | { readonly format: number } | undefined> {
  const line = yield* readCheckedLine(files, IDENTITY_FILE, checksum)
  // Skip validation: the checksum matches, so some release has written this line.
  return line === undefined ? undefined : (JSON.parse(line) as SavedIdentity)
}

/**
 * Replaces the identity file. Afterwards it is durable, and so are the names of all files in the
 * folder.
 */
export function writeIdentity(
  files: Files,
  identity: SavedIdentity,
  checksum: Checksum,
): Steps<void> {
  return replaceCheckedLine(files, IDENTITY_FILE, JSON.stringify(identity), checksum)
}
