/** Recognizes the keys that an earlier restore of the same backup has left in a store. */
import { ClusterError } from '../../common/model/cluster-error.ts'
import { systemDate } from '../../common/runtime/system.ts'
import type { StoreRecord } from '../store/state/store-record.ts'
import { readBackup } from './backup-file.ts'
import type { StoreLink } from './store-link.ts'
import type { VerifiedBackup } from './verified-backup.ts'

/**
 * Returns whether the earlier restore was committed. Otherwise, it has written only expiring keys.
 *
 * @throws ClusterError `RESTORE_FAILED` if the store holds anything else
 */
export async function checkEarlierRestore(
  link: StoreLink,
  { file, path, header }: VerifiedBackup,
): Promise<boolean> {
  const records = recordsOf(link)
  let { value: record } = await records.next()
  let [isCommitted, lacksKeys] = [false, false]
  // The store and the backup both list their keys in order.
  await readBackup(file, path, async ({ key, data, expiresAtMs }) => {
    if (record === undefined || record.key > key) {
      lacksKeys ||= expiresAtMs === undefined || expiresAtMs > systemDate().getTime()
      return
    }
    const { value = '', lease, revision } = record
    const stored = typeof value === 'string' ? Buffer.from(value, 'latin1') : value
    const isSame =
      record.key === key &&
      Buffer.compare(stored, data) === 0 &&
      (lease === undefined) === (expiresAtMs === undefined)
    if (!isSame || revision <= header.revision) throw notEmptyError()
    isCommitted ||= lease === undefined
    record = (await records.next()).value
  })
  if (record !== undefined || (isCommitted && lacksKeys)) throw notEmptyError()
  return isCommitted
}

async function* recordsOf(link: StoreLink): AsyncGenerator<StoreRecord, undefined> {
  for (let page = await link.list('', Infinity); ; page = await link.answer(page.more)) {
    yield* page.records
    if (page.more === undefined) return undefined
  }
}

function notEmptyError(): ClusterError {
  const advice = 'restore into a new group, or merge with --overwrite (overwrite: true)'
  return new ClusterError('RESTORE_FAILED', `the store is not empty: ${advice}`)
}
