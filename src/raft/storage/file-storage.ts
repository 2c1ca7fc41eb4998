/** Stores a replica's log and snapshots in a folder on disk. */
import { A_STRING, checkArgument } from '../../common/model/check-arguments.ts'
import type { ReplicaStorage } from '../consensus/log/storage.ts'
import { crc32 } from 'node:zlib'
import { logStorage } from './log-storage.ts'
import { nodeFiles } from '../../common/files/node-files.ts'
import { standInFor } from '../../common/ports/stand-ins.ts'
import { systemEnvironment } from '../../common/runtime/system.ts'

/**
 * Returns a storage object that keeps a replica's log in a folder. The folder is not touched until
 * the replica opens.
 *
 *     openReplica(node, { group: 'orders', members: [1, 2, 3], storage: fileStorage('data/1') })
 *
 * The folder is created if it is missing. It must be on a local disk. It belongs to a single
 * replica, and a second process is refused. Never replace it with an older copy.
 *
 * If the storage fails, the replica errors with `STORAGE_LOCKED`, `STORAGE_FOREIGN`,
 * `STORAGE_VERSION`, `STORAGE_CORRUPT` or `STORAGE_FAILED`.
 */
export function fileStorage(folder: string): ReplicaStorage {
  checkArgument('fileStorage', 'folder', folder, A_STRING)
  const simulated = standInFor<typeof fileStorage>('fileStorage')
  return simulated?.(folder) ?? logStorage(nodeFiles(folder), systemEnvironment, crc32)
}
