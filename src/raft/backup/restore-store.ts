/** The function `restoreStore`. */
import { SAVED_KEY_BYTES } from '../store/server/restore-room.ts'
import { type BackupHeader, invalidBackup } from './backup-format.ts'
import { type BackupOptions, StoreLink } from './store-link.ts'
import type {
  LeaseId,
  Revision,
  StoreCommand,
  TransactResult,
} from '../store/state/store-command.ts'
import { type SavedKey, readBackup } from './backup-file.ts'
import { ClusterError, isClusterError } from '../../common/model/cluster-error.ts'
import { firstValueFrom, timeout } from 'rxjs'
import { A_BOOLEAN } from '../../common/model/check-arguments.ts'
import type { FileHandle } from 'node:fs/promises'
import type { Store } from '../store/client/store.ts'
import { floorAbove } from './clock-floor.ts'
import { lockKey } from '../store/state/store-record.ts'
import { withInput } from './safe-files.ts'

/** The group drops a restore that sends nothing for this long. */
const RESTORE_TTL_MS = 60_000
const REVOKE_MS = 1_000
const BATCH = { keys: 2_000, bytes: 256 * 1024 }
/** The bytes that a key or a command needs in addition to its content. */
const OVERHEAD_BYTES = 64

/** The result of `restoreStore`. */
export interface RestoreSummary {
  readonly keys: number
  /** The store's revision after the restore. */
  readonly revision: Revision
}

/** A backup that was verified. */
interface Source {
  readonly file: FileHandle
  readonly path: string
  readonly header: BackupHeader
  /** The estimated size of the backup's keys and values in a snapshot. */
  readonly bytes: number
}

/**
 * Verifies a backup, and writes its keys into a running store. The keys appear all at once, so an
 * interrupted restore changes nothing. Handles, leases and locks stay valid.
 *
 * ```ts usage
 * const { keys, revision } = await restoreStore(store, 'orders.jsonl')
 * ```
 *
 * Revisions and new tokens resume from a value greater than the backup's revision, the store's
 * revision and the current Unix time in microseconds. With `overwrite`, the store does not have to
 * be empty: keys in the backup are replaced, and other keys are kept.
 *
 * Restored keys get new revisions, and bypass the handle's schema. The tokens of `whileLeader` are
 * not raised above those of a former group.
 *
 * @throws ClusterError `BACKUP_INVALID`, `RESTORE_FAILED`, `STORE_FULL`, `NO_ANSWER`,
 *   `STORAGE_FAILED` if the file cannot be read, or `PROPOSAL_UNKNOWN` if the last step got no
 *   answer
 */
export async function restoreStore<Value, Input>(
  store: Store<Value, Input>,
  file: string,
  options: BackupOptions & { readonly overwrite?: boolean | undefined } = {},
): Promise<RestoreSummary> {
  const link = new StoreLink('restoreStore', store, file, options, { overwrite: A_BOOLEAN })
  return withInput(file, async (handle) => {
    let [keys, bytes] = [0, 0]
    const header = await readBackup(handle, file, ({ key, data }, { keys: total }) => {
      bytes += SAVED_KEY_BYTES + key.length + data.length
      if (++keys % BATCH.keys === 0 || keys === total)
        link.report({ phase: 'verifying', keys, total })
    })
    const { records, revision } = await link.list('', 1)
    if (records.length > 0 && options.overwrite !== true) {
      const advice = 'restore into a new group, or merge with --overwrite (overwrite: true)'
      throw new ClusterError('RESTORE_FAILED', `the store is not empty: ${advice}`)
    }
    if (records.length > 0 && header.group !== link.access.group) {
      const source = `the backup is from the group ${JSON.stringify(header.group)}`
      link.access.warn(
        `${source}, but is being merged into the group ${JSON.stringify(link.access.group)}, ` +
          'which already has keys: check --group',
      )
    }
    if (link.access.version < 2) {
      const what = 'the group is still on version 1 of the store, so no keys were written'
      throw new ClusterError('RESTORE_FAILED', `${what}: run all its members at the same time`)
    }
    return {
      keys,
      revision: Math.max(
        revision,
        await restoreAtomically(link, { file: handle, path: file, header, bytes }),
      ),
    }
  })
}

async function restoreAtomically(link: StoreLink, source: Source): Promise<Revision> {
  const { access } = link
  const floor = floorAbove(source.header.revision, access.warn)
  const begin = access.upkeep({
    type: 'restore-begin',
    floor,
    ttlMs: RESTORE_TTL_MS,
    bytes: source.bytes,
  })
  const lease = (await link.answer(begin)).result as LeaseId
  try {
    await sendBatches(link, source, lease)
    await warnOfLocks(link, source.header)
  } catch (error) {
    // Revoke the lease to free the memory early. A failure is harmless, because the lease expires
    // anyway.
    await Promise.allSettled([
      firstValueFrom(access.upkeep({ type: 'revoke', lease }).pipe(timeout(REVOKE_MS))),
    ])
    throw error
  }
  return send(link, { type: 'restore-commit', lease }).catch((cause: unknown) => {
    if (!isClusterError(cause, 'NO_ANSWER')) throw cause
    const what =
      'the group did not confirm the restore, so it may or may not take effect (it is never ' +
      'applied in part)'
    throw new ClusterError('PROPOSAL_UNKNOWN', `${what}: check the store`, { cause })
  })
}

/** Sends the keys in batches, and reads the next batch while one is in flight. */
async function sendBatches(
  link: StoreLink,
  { file, path, header }: Source,
  lease: LeaseId,
): Promise<void> {
  const commandOf = (batch: readonly SavedKey[]): StoreCommand => ({
    type: 'restore-keys',
    lease,
    keys: batch.map(({ key }) => key),
    values: batch.map(({ data }) => data),
  })
  const bytesMax = Math.min(BATCH.bytes, link.access.commandBytesMax - OVERHEAD_BYTES)
  let batch: SavedKey[] = []
  let [bytes, keys] = [0, 0]
  let sent = Promise.resolve(0)
  const flush = async (full: readonly SavedKey[]): Promise<void> => {
    await sent
    link.report({ phase: 'restoring', keys, total: header.keys })
    keys += full.length
    if (full.length > 0) sent = send(link, commandOf(full))
    // Avoid an unhandled rejection. The next flush reports the failure.
    sent.catch(() => undefined)
  }
  const again = await readBackup(file, path, (saved) => {
    const size = Buffer.byteLength(saved.key) + saved.data.length + OVERHEAD_BYTES
    const full = batch.length === BATCH.keys || bytes + size > bytesMax ? batch : undefined
    if (full !== undefined) [batch, bytes] = [[], 0]
    batch.push(saved)
    bytes += size
    return full && flush(full)
  })
  if (JSON.stringify(again) !== JSON.stringify(header))
    throw invalidBackup(`${path} has changed since it was verified`)
  await flush(batch)
  await flush([])
}

async function send(link: StoreLink, command: StoreCommand): Promise<Revision> {
  const isAbortable = command.type !== 'restore-commit'
  const { result } = await link.answer(link.access.upkeep(command), { isAbortable })
  const { outcome, revision, noRoomAt } = result as TransactResult
  if (noRoomAt !== undefined) {
    const advice = "no keys were written. Each disk needs room for twice the store's size"
    throw new ClusterError(
      'RESTORE_FAILED',
      `the backup does not fit on the disk of member ${noRoomAt}, so ${advice}`,
    )
  }
  if (outcome === 'full') {
    throw new ClusterError(
      'STORE_FULL',
      'the backup does not fit in the store: raise maxStoreBytes on every replica',
    )
  }
  if (outcome !== 'no-lease') return revision
  const cause = `either another restore started, or this one stalled for ${RESTORE_TTL_MS / 1_000} s`
  throw new ClusterError('RESTORE_FAILED', `the restore wrote no keys: ${cause}`)
}

/**
 * Warns if locks are held. A protected resource may have seen higher fencing tokens from the
 * backup's group, and would then refuse the holder.
 */
async function warnOfLocks(link: StoreLink, { revision }: BackupHeader): Promise<void> {
  const prefix = lockKey('')
  const { records } = await link.list(prefix, 5)
  if (records.length === 0) return
  const names = records.map(({ key }) => JSON.stringify(key.slice(prefix.length))).join(', ')
  link.access.warn(
    `the locks that are currently held (${names}) keep their fencing tokens: if the backup ` +
      `(revision ${revision}) is from a different group, restart the lock holders`,
  )
}
