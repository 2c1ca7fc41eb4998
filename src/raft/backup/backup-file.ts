/** Streams the keys of a store into a backup file, and out of it. */
import { type ReplaceOptions, markOfHeader, protectFormer } from './former-backup.ts'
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
import type { LeaseId } from '../store/state/store-command.ts'
import { type StoredValue, decodeValue } from '../store/state/stored-value.ts'
import { chunksOf, writeAtomically } from './safe-files.ts'
import { encodeWritten, fullKey } from '../store/client/keys/write-command.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { FileHandle } from 'node:fs/promises'
import type { Page } from '../store/client/shared/store-access.ts'
import { clientSetupOf } from '../store/client/client-options.ts'
import { messageOf } from '../../common/base/thrown-text.ts'
import { readLines } from './read-lines.ts'
import { systemDate } from '../../common/runtime/system.ts'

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
  readonly expiresAtMs: number | undefined
}

/** The store that a backup saves. */
export interface BackupSource {
  readonly group: string
  /** The keys of one revision, without internal ones. */
  readonly pages: AsyncIterable<Page> | Iterable<Page>
  /** Returns the result of `Leases.remainingMs` for each lease. */
  remainingMsOf(leases: readonly LeaseId[]): Promise<readonly (number | undefined)[]>
}

/** Writes a backup of one revision, with the permanent keys and those that have a `ttlMs`. */
export async function writeBackup(
  path: string,
  { group, pages, remainingMsOf }: BackupSource,
  options?: ReplaceOptions,
): Promise<BackupSummary> {
  let leasedKeys = 0
  const expiries = new Map<LeaseId, number | undefined>()
  const readExpiries = async (records: Page['records']): Promise<void> => {
    const all = new Set(records.map(({ lease }) => lease))
    const leases = [...all]
      .filter((lease) => lease !== undefined)
      .filter((one) => !expiries.has(one))
    if (leases.length === 0) return
    const remaining = await remainingMsOf(leases)
    const nowMs = systemDate().getTime()
    leases.forEach((lease, at) => {
      const ms = remaining[at]
      expiries.set(
        lease,
        ms === undefined ? ms : Math.min(Math.ceil(nowMs + ms), Number.MAX_SAFE_INTEGER),
      )
    })
  }
  const write = async (file: FileHandle): Promise<BackupHeader> => {
    let header: BackupHeader = { group, revision: 0, keys: 0 }
    const checksum = new BackupChecksum()
    let lines = ''
    let keys = 0
    const flush = async (): Promise<void> => {
      checksum.add(lines)
      await file.writeFile(lines)
      lines = ''
    }
    await file.writeFile(headerLine(header))
    for await (const { records, revision, founding = header.founding } of pages) {
      await readExpiries(records)
      for (const { key, value, lease } of records) {
        const expiresAtMs = lease === undefined ? undefined : expiries.get(lease)
        if (lease !== undefined && expiresAtMs === undefined) {
          leasedKeys++
          continue
        }
        keys++
        lines += keyLine({ key, expiresAtMs, value: decodeValue(value as StoredValue) })
        if (lines.length >= WRITE_CHARACTERS) await flush()
      }
      header = { group, founding, revision, keys }
    }
    await flush()
    await file.write(headerLine({ ...header, sha256: checksum.finish(header) }), 0)
    return header
  }
  const { revision, keys } = await writeAtomically(path, write, (real, header) =>
    protectFormer(real, markOfHeader(header), options),
  )
  return { group, revision, keys, ...(leasedKeys > 0 && { leasedKeys }) }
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
      const { key, expiresAtMs, value } = parseKey(line)
      // Reject a repeat of the previous key, because a doubled line could hide a missing line from
      // the count.
      if (key === previous) throw invalidBackup('the previous line has the same key')
      previous = key
      const { data } = encodeWritten('put', value, setup)
      saved = { key: fullKey('put', '', key), data, expiresAtMs }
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
