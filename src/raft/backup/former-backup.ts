/**
 * Preserves an existing backup that is about to be replaced, unless the new backup supersedes it.
 */
import type { BackupHeader, BackupSummary } from './backup-format.ts'
import { link, open, rename } from 'node:fs/promises'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { SnapshotDecoder } from '../consensus/log/snapshot-bytes.ts'
import { isCount } from '../../common/base/fields.ts'
import { crc32 } from 'node:zlib'
import { existsSync } from 'node:fs'
import { systemEnvironment } from '../../common/runtime/system.ts'
import { whenReleased } from '../../common/files/windows.ts'
import { type Origin, areForeign, originOf } from '../consensus/raft/origin.ts'

const START_BYTES = 128 * 1024

/**
 * What distinguishes one backup from another. For a replica's backup, `revision` is the log index.
 * `origin` identifies the group, and is absent from a store's backup before version 2.
 */
export interface BackupMark extends Omit<BackupSummary, 'keys'> {
  readonly keys?: number
  readonly origin?: Origin
}

/** How a backup treats the file that it replaces. */
export interface ReplaceOptions {
  /** Lets a store without keys replace a backup with keys. */
  readonly force?: boolean | undefined
  readonly warn?: ((problem: string) => void) | undefined
}

/** Returns the mark of a store's backup. */
export function markOfHeader({ group, founding, revision, keys }: BackupHeader): BackupMark {
  return { group, revision, keys, ...(founding !== undefined && { origin: [founding] }) }
}

/** Emits a warning without going through a node. */
export function warnOfFiles(problem: string): void {
  systemEnvironment.warn?.(problem)
}

/**
 * Keeps the existing backup under another name if `next` does not supersede it. Call it just before
 * `next` replaces the file.
 * @throws ClusterError `NOT_READY` if an empty store would replace a backup with keys, and `force`
 *   is not set
 */
export async function protectFormer(
  path: string,
  next: BackupMark,
  { force = false, warn = warnOfFiles }: ReplaceOptions = {},
): Promise<void> {
  const former = await markOf(path)
  if (former === undefined) return
  const losesKeys = next.keys === 0 && (former.keys ?? 0) > 0
  if (losesKeys && !force) {
    const keys = former.keys === 1 ? '1 key' : `${former.keys} keys`
    const problem = `the store is empty, so the backup ${path}, which has ${keys}, was not replaced`
    throw new ClusterError(
      'NOT_READY',
      `${problem}: restore that backup, or pass --force (force: true)`,
    )
  }
  const isOther =
    former.group !== next.group ||
    (former.keys === undefined) !== (next.keys === undefined) ||
    areForeign(former.origin ?? [], next.origin ?? [])
  const isUnsure = (former.origin === undefined) !== (next.origin === undefined)
  if (!isOther && !isUnsure && !losesKeys && former.revision <= next.revision) return
  let kept = `${path}.${former.revision}.kept`
  for (let count = 2; existsSync(kept); count++) kept = `${path}.${former.revision}-${count}.kept`
  // Fall back to a rename, because not every file system has hard links.
  await link(path, kept).catch(() => whenReleased(() => rename(path, kept)))
  let why = 'may belong to a different group of the same name'
  if (former.revision > next.revision) why = 'is newer than this backup'
  if (losesKeys) why = 'has keys that this empty backup lacks'
  if (isOther) why = `belongs to a different group (${JSON.stringify(former.group)})`
  warn(`the existing ${path} ${why}, so it was kept as ${kept}`)
}

/** Reads what identifies an existing backup. Returns undefined if the file is not a backup. */
async function markOf(path: string): Promise<BackupMark | undefined> {
  const file = await whenReleased(() => open(path))
  const read = file.read(Buffer.alloc(START_BYTES), 0, START_BYTES, 0)
  const { buffer, bytesRead } = await read.finally(() => file.close())
  const start = buffer.subarray(0, bytesRead)
  const decoder = new SnapshotDecoder(crc32)
  const [label] = decoder.push(start)
  try {
    if (decoder.head === undefined) {
      // Check no more than this, so that the backup of a later release is protected too.
      const [line = ''] = start
        .toString()
        .trim()
        .split(/[\r\n]/, 1)
      const header = JSON.parse(line) as BackupHeader
      const isHeader = typeof header.group === 'string' && isCount(header.revision)
      return isHeader ? markOfHeader(header) : undefined
    }
    const { last, membership } = decoder.head
    const named: unknown =
      label?.[0] === 0 ? JSON.parse(Buffer.from(label).toString('utf8', 1)) : {}
    const { group = '' } = named as { readonly group?: string }
    return { group, revision: last.index, origin: originOf(membership, membership.founding) }
  } catch {
    return undefined
  }
}
