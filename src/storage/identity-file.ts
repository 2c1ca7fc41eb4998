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
import type { Files, OpenFile } from '../ports/files.ts'
import { type Steps, call } from './steps.ts'
import type { Checksum } from '../consensus/log/checksum.ts'
import type { LogCheckpoint } from './format/recovery.ts'
import type { Pid } from '../model/pid.ts'

/** The version of the folder: of this file and of the records. */
export const STORAGE_FORMAT = 1
/**
 * The format of a folder whose memberships may have a version. A release that knows none would take
 * such a record for damage and cut the log off; this number makes it refuse the folder.
 */
export const VERSIONED_FORMAT = 2
/** The name of the file. */
export const IDENTITY_FILE = 'identity'
const NEW_FILE = 'identity.new'
const BYTES_MAX = 1_048_576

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
  /** The last committed entry when this incarnation closed. After a later one it is outdated. */
  readonly committed?: LogPosition & { readonly incarnation: number | undefined }
}

/** Returns the identity; only its format where that is a newer one; undefined if it is damaged. */
export function* readIdentity(
  files: Files,
  checksum: Checksum,
): Steps<SavedIdentity | { readonly format: number } | undefined> {
  const file = yield* call<OpenFile>((done) => files.open(IDENTITY_FILE, false, done))
  const bytes = yield* call<Uint8Array>((done) => file.read(0, BYTES_MAX, done))
  yield* call((done) => file.close(done))
  const end = bytes.indexOf(0x0a)
  const line = bytes.subarray(0, Math.max(end, 0))
  const found = new TextDecoder().decode(bytes.subarray(end + 1)).trim()
  if (found !== hexOf(checksum(line, 0))) return undefined
  // The checksum fits, so it is what some version of this file has written.
  return JSON.parse(new TextDecoder().decode(line)) as SavedIdentity
}

/** Replaces the identity. It is durable afterwards, as are the names of all files of the folder. */
export function* writeIdentity(
  files: Files,
  identity: SavedIdentity,
  checksum: Checksum,
): Steps<void> {
  const line = new TextEncoder().encode(JSON.stringify(identity))
  const end = new TextEncoder().encode(`\n${hexOf(checksum(line, 0))}\n`)
  const file = yield* call<OpenFile>((done) => files.open(NEW_FILE, true, done))
  try {
    yield* call((done) => file.truncate(0, done))
    yield* call((done) => file.write(0, [line, end], done))
    yield* call((done) => file.sync(done))
  } finally {
    yield* call((done) => file.close(done))
  }
  yield* call((done) => files.rename(NEW_FILE, IDENTITY_FILE, done))
  yield* call((done) => files.syncFolder(done))
}

function hexOf(checksum: number): string {
  return checksum.toString(16).padStart(8, '0')
}
