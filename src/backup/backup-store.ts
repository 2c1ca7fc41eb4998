/** The function `backupStore`. */
import { staleBackupError } from '../replication/stale-state.ts'
import { type BackupOptions, StoreLink } from './store-link.ts'
import { ClusterError, isClusterError } from '../model/cluster-error.ts'
import type { Page, ReadMode } from '../store/client/store-access.ts'
import type { Store, StoreReadOptions } from '../store/client/store.ts'
import type { BackupSummary } from './backup-format.ts'
import { COUNT_KEY } from '../store/state/store-record.ts'
import { decodeValue } from '../store/state/stored-value.ts'
import { A_BOOLEAN, oneOf } from '../model/check-arguments.ts'
import { writeBackup } from './backup-file.ts'

const ATTEMPTS = 3
const RULES = { read: oneOf('linearizable', 'lease', 'local'), force: A_BOOLEAN }

/**
 * Saves one revision of a store to a file while writes go on. Locks and leased keys are left out.
 *
 * ```ts usage
 * const { keys, revision } = await backupStore(store, 'orders.jsonl')
 * ```
 *
 * The file has mode 0600, and replaces an existing one only when it is complete and synced.
 * `read: 'local'` needs no majority, but may miss the latest writes. A file that is newer, or of
 * another group, is kept under another name, with a warning.
 *
 * @throws ClusterError `NOT_READY` if a replica may be stale after a crash, or if an empty store
 *   would replace a backup with keys and `force` is not set;
 *   `STORAGE_FAILED` if the file cannot be written, `NO_ANSWER`, and
 *   `REVISION_COMPACTED` if the serving member is lost three times
 */
export async function backupStore<Value, Input>(
  store: Store<Value, Input>,
  file: string,
  options: BackupOptions & StoreReadOptions & { readonly force?: boolean | undefined } = {},
): Promise<BackupSummary> {
  const link = new StoreLink('backupStore', store, file, options, RULES)
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    try {
      return await writeBackup(file, link.access.group, pagesOf(link, options.read), {
        force: options.force,
        warn: link.access.warn,
      })
    } catch (error) {
      if (!isClusterError(error, 'REVISION_COMPACTED')) throw error
    }
  }
  const cause = 'members keep failing, or it takes more than 10 minutes'
  throw new ClusterError(
    'REVISION_COMPACTED',
    `the backup lost its revision ${ATTEMPTS} times: ${cause}`,
  )
}

async function* pagesOf(link: StoreLink, mode: ReadMode = 'linearizable'): AsyncGenerator<Page> {
  const [count] = (await link.answer(link.access.read({ type: 'get', key: COUNT_KEY }, mode)))
    .records
  const total = count?.value === undefined ? undefined : (decodeValue(count.value) as number)
  let keys = 0
  let page = await link.list('', Infinity, mode)
  if (mode === 'local' && page.revision === 0) {
    // A replica on a new disk must not replace a good backup with an empty one.
    throw new ClusterError(
      'NOT_READY',
      'the replica that answered has no data: stop the empty replicas',
    )
  }
  if (mode === 'local' && page.mayBeStale === true) throw staleBackupError()
  for (;;) {
    yield page
    keys += page.records.length
    link.report({ phase: 'saving', keys, total: page.more === undefined ? keys : total })
    if (page.more === undefined) return
    page = await link.answer(page.more)
  }
}
