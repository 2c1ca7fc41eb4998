/** Streams the keys of a store into a backup file, and out of it. */
import { type ReplaceOptions, protectFormer } from './former-backup.ts'
import {
  BackupChecksum,
  type BackupHeader,
  type BackupSummary,
  headerLine,
  invalidBackup,
  keyLine,
  parseHeader,
  parseKey,
} from './backup-format.ts'
import { INTERNAL, type StoreRecord } from '../store/state/store-record.ts'
import { type StoredValue, decodeValue } from '../store/state/stored-value.ts'
import { chunksOf, writeAtomically } from './safe-files.ts'
import { encodeWritten, fullKey } from '../store/client/keys/write-command.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { FileHandle } from 'node:fs/promises'
import type { StoreAnswer } from '../store/state/store-query.ts'
import { clientSetupOf } from '../store/client/client-options.ts'
import { messageOf } from '../../common/base/thrown-text.ts'
import { readLines } from './read-lines.ts'

/**
 * Maximum length of a line. The largest value takes less than half of it, even with every character
 * escaped.
 */
const LINE_BYTES_MAX = 16 * 1024 * 1024
const WRITE_CHARACTERS = 32_768

/** A key of a backup, with its encoded value. */
export interface SavedKey {
  readonly key: string
  readonly data: Uint8Array
}

/**
 * Returns whether an entry outlives its writer: it has no lease, and is not an internal key such as
 * a lock.
 */
export function isPermanent({ key, lease }: StoreRecord): boolean {
  return lease === undefined && !key.startsWith(INTERNAL)
}

/** Returns how many keys of the application a backup or a recovery leaves out. */
export function countLeased(records: readonly StoreRecord[]): number {
  return records.filter(({ key, lease }) => lease !== undefined && !key.startsWith(INTERNAL)).length
}

/** Writes a backup of one revision, without leased or internal keys. */
export function writeBackup(
  path: string,
  group: string,
  pages: AsyncIterable<StoreAnswer> | Iterable<StoreAnswer>,
  options?: ReplaceOptions,
): Promise<BackupSummary> {
  const write = async (file: FileHandle): Promise<BackupSummary> => {
    const summary = { group, revision: 0, keys: 0 }
    const checksum = new BackupChecksum()
    let lines = ''
    let leasedKeys = 0
    const flush = async (): Promise<void> => {
      checksum.add(lines)
      await file.writeFile(lines)
      lines = ''
    }
    await file.writeFile(headerLine({ ...summary, sha256: undefined }))
    for await (const { records, revision } of pages) {
      summary.revision = revision
      leasedKeys += countLeased(records)
      for (const { key, value } of records.filter(isPermanent)) {
        summary.keys++
        lines += keyLine(key, decodeValue(value as StoredValue))
        if (lines.length >= WRITE_CHARACTERS) await flush()
      }
    }
    await flush()
    await file.write(headerLine({ ...summary, sha256: checksum.finish(summary) }), 0)
    return leasedKeys === 0 ? summary : { ...summary, leasedKeys }
  }
  return writeAtomically(path, write, (real, summary) => protectFormer(real, summary, options))
}

/**
 * Reads a whole backup. The keys are trustworthy only once the promise has resolved.
 *
 * @throws ClusterError `BACKUP_INVALID`
 */
export async function readBackup(
  file: FileHandle,
  path: string,
  visit: (saved: SavedKey, header: BackupHeader) => Promise<void> | void,
): Promise<BackupHeader> {
  const setup = clientSetupOf('restoreStore', {})
  const checksum = new BackupChecksum()
  let header: BackupHeader | undefined
  let count = 0
  let previous: string | undefined
  await refuseBinary(file, path)
  for await (const { number, text, problem } of readLines(chunksOf(file), LINE_BYTES_MAX)) {
    if (text === undefined) throw invalidBackup(`${path}, ${problem}`)
    const line = text.trim()
    if (line === '') continue
    let saved: SavedKey
    try {
      if (header === undefined) {
        header = parseHeader(line)
        continue
      }
      const { key, value } = parseKey(line)
      // Reject a repeat of the previous key, because a doubled line could hide a missing line from
      // the count.
      if (key === previous) throw invalidBackup('the previous line has the same key')
      previous = key
      saved = { key: fullKey('put', '', key), data: encodeWritten('put', value, setup).data }
    } catch (error) {
      const [issue = messageOf(error)] = error instanceof ClusterError ? error.issues : []
      throw invalidBackup(`${path}, line ${number}: ${issue}`)
    }
    count++
    checksum.add(`${line}\n`)
    const pending = visit(saved, header)
    if (pending !== undefined) await pending
  }
  if (header === undefined) throw invalidBackup(`${path} is empty`)
  if (count !== header.keys) {
    const cause = count < header.keys ? 'is truncated' : 'has extra lines'
    throw invalidBackup(
      `${path} ${cause}: its header lists a key count of ${header.keys}, but the file has ${count}`,
    )
  }
  if (header.sha256 !== undefined && header.sha256 !== checksum.finish(header)) {
    throw invalidBackup(
      `${path} does not match its checksum: it was damaged, edited or reformatted`,
    )
  }
  return header
}

/**
 * Throws a specific error for files that are easily mistaken for a backup: gzip files and
 * snapshots.
 */
async function refuseBinary(file: FileHandle, path: string): Promise<void> {
  const start = (await file.read(Buffer.alloc(4), 0, 4, 0)).buffer.toString('latin1')
  if (start.startsWith('\x1f\x8b')) throw invalidBackup(`${path} is compressed: gunzip it first`)
  if (start === 'rxs1')
    throw invalidBackup(`${path} is a replica snapshot, not a store backup: use restoreReplica`)
}
