/** The function `restoreStore`. */
import { noop } from 'rxjs'
import { A_BOOLEAN } from '../../common/model/check-arguments.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { Store } from '../store/client/store.ts'
import type { Revision } from '../store/state/store-command.ts'
import { lockKey } from '../store/state/store-record.ts'
import type { BackupHeader } from './backup-format.ts'
import { floorAbove } from './clock-floor.ts'
import { checkEarlierRestore } from './earlier-restore.ts'
import { RestoreCommands } from './restore-commands.ts'
import { withInput } from './safe-files.ts'
import { type BackupOptions, StoreLink } from './store-link.ts'
import { type VerifiedBackup, sendBatches, verifyBackup } from './verified-backup.ts'

/** The result of `restoreStore`. */
export interface RestoreSummary {
  readonly keys: number
  /** How many keys were skipped, because they have expired since the backup. Absent if none. */
  readonly expiredKeys?: number | undefined
  /** The store's revision after the restore. */
  readonly revision: Revision
}

/**
 * Verifies a backup, and writes its keys into a running store. Handles, leases and locks stay
 * valid.
 *
 * ```ts usage
 * const { keys, revision } = await restoreStore(store, 'orders.jsonl')
 * ```
 *
 * Keys with `ttlMs` expire when they would have, by this machine's clock. They appear first, in
 * parts, and then the permanent keys appear all at once. If a restore is interrupted, call it again.
 *
 * Revisions and new tokens resume from a value greater than the backup's revision, the store's
 * revision and the current Unix time in microseconds. With `overwrite`, the store does not have to
 * be empty: keys in the backup are replaced, and other keys are kept.
 *
 * Restored keys get new revisions, and bypass the handle's schema. The tokens of `whileLeader` are
 * not raised above those of a former group.
 *
 * A new restore cancels one that is running. The result may exceed the store's share of the heap,
 * and the store is then full. A watch with a `from` before the jump of the revisions usually fails
 * with `REVISION_COMPACTED`.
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
    const backup = await verifyBackup(link, handle, file)
    const { header, counts } = backup
    const summary = {
      keys: header.keys - counts.expired,
      ...(counts.expired > 0 && { expiredKeys: counts.expired }),
    }
    const { records, revision } = await link.list('', 1)
    const isEmpty = records.length === 0
    if (!isEmpty && options.overwrite !== true) {
      if (await checkEarlierRestore(link, backup)) return { ...summary, revision }
    } else if (!isEmpty && header.group !== link.access.group) {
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
    const commands = new RestoreCommands(link)
    try {
      await prepare(link, commands, backup, isEmpty || revision < header.revision)
      await writeKeys(link, commands, backup)
      await warnOfLocks(link, header)
      return { ...summary, revision: Math.max(revision, await commands.commit()) }
    } catch (error) {
      await commands.abort()
      if (commands.hasWritten) {
        link.access.warn('the restore may have written only the keys with ttlMs: run it again')
      }
      throw error
    }
  })
}

/**
 * Begins the restore. Expiring keys are visible before the commit, so if there are any, it first
 * checks the store's limits, and raises its revision.
 *
 * @param isBehind whether the store's next revisions may repeat those of the backup's group
 */
async function prepare(
  link: StoreLink,
  commands: RestoreCommands,
  backup: VerifiedBackup,
  isBehind: boolean,
): Promise<void> {
  const { header, counts, bytes, lastExpiryMs, commandBytes } = backup
  const floor = floorAbove(header.revision, link.access.warn)
  const usage = await commands.begin(floor, bytes)
  const expiring = counts.marker + counts.expiring
  if (expiring === 0) return
  if (commandBytes > link.access.commandBytesMax) {
    const what = `a key of the backup needs a command of ${commandBytes} bytes`
    throw new ClusterError('RESTORE_FAILED', `${what}: raise maxMessageBytes`)
  }
  await commands.grant([lastExpiryMs])
  if (usage === undefined || usage.bytes + bytes > usage.maxBytes) {
    // Stage all keys as a trial, because only the store knows the size of those that they replace.
    for (const kind of ['marker', 'expiring', 'permanent'] as const) {
      await sendBatches(backup, kind, link.access.commandBytesMax, (batch) => commands.stage(batch))
    }
  }
  if (isBehind) {
    // Committing a restore without keys only raises the revision.
    await commands.begin(floor, 0)
    await commands.commit()
  }
  // Leave room for the revisions of the expiring keys, or the commit must renumber the others.
  await commands.begin(floorAbove(header.revision, noop) + 2 * expiring, bytes)
}

/**
 * Stages the permanent keys, and writes the expiring ones. Markers go first, because a request that
 * is repeated meanwhile would apply twice if its effect were there without its marker.
 */
async function writeKeys(
  link: StoreLink,
  commands: RestoreCommands,
  backup: VerifiedBackup,
): Promise<void> {
  const total = backup.header.keys - backup.counts.expired
  let keys = 0
  link.report({ phase: 'restoring', keys, total })
  for (const kind of ['permanent', 'marker', 'expiring'] as const) {
    await sendBatches(backup, kind, link.access.commandBytesMax, async (batch) => {
      await (kind === 'permanent' ? commands.stage(batch) : commands.writeExpiring(batch))
      link.report({ phase: 'restoring', keys: (keys += batch.length), total })
    })
  }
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
