/**
 * The file `identity`: whose log it is, and what it had when the replica last started.
 *
 *     {"format":1,"group":"orders","pid":1,"replicaId":…,"logId":…,"incarnations":[…],…}
 *     8c03a5f1
 *
 * The second line is the checksum of the first one. The file is replaced as a whole at each start,
 * at `close`, and with each snapshot.
 */
import type { LogPosition } from '../consensus/raft/raft-log.ts'
import type { Files } from '../../common/ports/files.ts'
import { readCheckedLine, replaceCheckedLine } from '../../common/files/checked-file.ts'
import type { Steps } from '../../common/files/steps.ts'
import type { Checksum } from '../../common/codec/bytes/checksum.ts'
import type { LogCheckpoint } from './format/recovery.ts'
import type { Pid } from '../../common/model/pid.ts'

/** The version of the folder: of this file and of the records. */
export const STORAGE_FORMAT = 1
/**
 * The format of a folder whose memberships may have a version. A release that knows none would take
 * such a record for damage and cut the log off; this number makes it refuse the folder.
 */
export const VERSIONED_FORMAT = 2
/** The name of the file. */
export const IDENTITY_FILE = 'identity'

/** What the file has. */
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
   * From this segment on the log has every entry behind the snapshot: a start need not read those
   * before it.
   */
  readonly segment: number
  /** The last entry known as committed, and the incarnation that closed with its state, if any. */
  readonly committed?: LogPosition & { readonly incarnation: number | undefined }
  /** The end of the log when the replica stopped to protect it: see `Raft.isDisputed`. */
  readonly disputed?: LogPosition | undefined
}

/** Returns the identity; only its format where that is a newer one; undefined if it is damaged. */
export function* readIdentity(
  files: Files,
  checksum: Checksum,
): Steps<SavedIdentity | { readonly format: number } | undefined> {
  const line = yield* readCheckedLine(files, IDENTITY_FILE, checksum)
  // If the checksum fits, the line is what some version of this file has written.
  return line === undefined ? undefined : (JSON.parse(line) as SavedIdentity)
}

/** Replaces the identity. It is durable afterwards, as are the names of all files of the folder. */
export function writeIdentity(
  files: Files,
  identity: SavedIdentity,
  checksum: Checksum,
): Steps<void> {
  return replaceCheckedLine(files, IDENTITY_FILE, JSON.stringify(identity), checksum)
}
