/** The function `backupStore`. */
import { type Observable, forkJoin } from 'rxjs'
import { staleBackupError } from '../replication/state/stale-state.ts'
import { type BackupOptions, StoreLink } from './store-link.ts'
import { ClusterError, isClusterError } from '../../common/model/cluster-error.ts'
import { type Page, type ReadMode, readVirtual } from '../store/client/shared/store-access.ts'
import type { Store, StoreReadOptions } from '../store/client/store.ts'
import type { BackupSummary } from './backup-format.ts'
import { COUNT_KEY, REMAINING_KEY } from '../store/state/store-record.ts'
import type { LeaseId } from '../store/state/store-command.ts'
import { A_BOOLEAN, oneOf } from '../../common/model/check-arguments.ts'
import { type BackupSource, writeBackup } from './backup-file.ts'

const ATTEMPTS = 3
const RULES = { read: oneOf('linearizable', 'lease', 'local'), force: A_BOOLEAN }

/**
 * Saves one revision of a store to a file without blocking writes. Keys with `ttlMs` are saved
 * with their time of expiry. Locks and the keys of `lease()` are left out.
 *
 * ```ts usage
 * const { keys, revision } = await backupStore(store, 'orders.jsonl')
 * ```
 *
 * The file is created with mode 0600, and replaces an existing file only after it is complete and
 * synced. If the existing file is newer or belongs to a different group, it is kept under a new
 * name, with a warning. `read: 'local'` works without a majority, but may miss the latest writes.
 *
 * An expiring key is left out and counted if it was written below store version 4, or if a member
 * that is not yet upgraded answers. A process that is killed meanwhile may leave a `*.partial`
 * file.
 *
 * @throws ClusterError `NOT_READY` if a replica may be stale after a crash, or if an empty store
 *   would replace a backup that has keys and `force` is not set; `STORAGE_FAILED` if the file
 *   cannot be written; `NO_ANSWER` if the group does not answer; `REVISION_COMPACTED` if the member
 *   serving the backup is lost three times
 */
export async function backupStore<Value, Input>(
  store: Store<Value, Input>,
  file: string,
  options: BackupOptions & StoreReadOptions & { readonly force?: boolean | undefined } = {},
): Promise<BackupSummary> {
  const link = new StoreLink('backupStore', store, file, options, RULES)
  if (options.read !== 'local') {
    link.alternative = "; without a majority that can write, pass --local (read: 'local')"
  }
  const { access } = link
  const readRemaining = (lease: LeaseId): Observable<number | undefined> =>
    readVirtual(access, `${REMAINING_KEY}${lease}`, options.read)
  const remainingMsOf: BackupSource['remainingMsOf'] = (leases) =>
    link.answer(forkJoin(leases.map(readRemaining)))
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    try {
      const source = { group: access.group, pages: pagesOf(link, options.read), remainingMsOf }
      return await writeBackup(file, source, { force: options.force, warn: access.warn })
    } catch (error) {
      if (!isClusterError(error, 'REVISION_COMPACTED')) throw error
    }
  }
  const cause = 'either members keep failing, or the backup takes longer than 10 minutes'
  throw new ClusterError(
    'REVISION_COMPACTED',
    `the backup failed ${ATTEMPTS} times, because the revision it was reading was no longer ` +
      `available: ${cause}`,
  )
}

async function* pagesOf(link: StoreLink, mode: ReadMode = 'linearizable'): AsyncGenerator<Page> {
  const total = (await link.answer(readVirtual<number>(link.access, COUNT_KEY, mode))) ?? 0
  let keys = 0
  let page = await link.list('', Infinity, mode)
  if (mode === 'local' && page.revision === 0) {
    // Refuse, so that a replica with a new disk cannot replace a good backup with an empty one.
    throw new ClusterError(
      'NOT_READY',
      'the replica that answered has no data: stop any empty replicas and try again',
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
