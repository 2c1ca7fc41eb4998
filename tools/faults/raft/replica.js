// A replica of a store, with keys and a real folder.
import { openStore } from '../../../dist/raft.js'
import { defer, filter, firstValueFrom, retry, throwError, timer } from 'rxjs'
import { disconnect, serveCommands, settings } from '../../harness/child-commands.js'
import { crc32 } from 'node:zlib'
import { createNode } from '../../../dist/index.js'
import { faultyFiles } from './faulty-files.js'
import { logStorage } from '../../../dist/storage/log-storage.js'
import { nodeFiles } from '../../../dist/storage/node-files.js'
import { readdirSync } from 'node:fs'
import { systemEnvironment } from '../../../dist/ports/system.js'

const { config, pid, clusterSecret, folder, members, control } = settings
/** Some thousand commands: a run takes snapshots, and a new replica gets one. */
const SNAPSHOT_BYTES = 500_000
/** Tries again what fails while other faults recover, but not what has become impossible. */
const RETRY = retry({
  count: 40,
  delay: (error) => (error.code === 'CHANGE_INVALID' ? throwError(() => error) : timer(200)),
})

const node = await createNode(config, pid, { clusterSecret })
const disk = faultyFiles(nodeFiles(folder), { isLying: control === 'sync' })
const store = openStore(node, {
  group: 'store',
  members,
  storage: logStorage(disk, systemEnvironment, crc32),
  snapshotBytes: SNAPSHOT_BYTES,
})
const { replica } = store
replica.status.subscribe({
  error: (error) => {
    console.error(error)
    process.exit(1)
  },
})

serveCommands(
  {
    disk: ({ state }) => disk.set(state),
    status: () => replica.status.value,
    /** Waits until this replica follows a leader. */
    ready: () => firstValueFrom(replica.status.pipe(filter(({ leader }) => leader !== undefined))),
    change: ({ change }) => firstValueFrom(defer(() => replica.change(change)).pipe(RETRY)),
    transfer: ({ to }) => firstValueFrom(defer(() => replica.transfer(to)).pipe(RETRY)),
    usage: () => ({
      memoryMb: Math.round(process.memoryUsage().rss / 2 ** 20),
      descriptors: readdirSync('/proc/self/fd').length,
    }),
    report: () => replica.status.value,
    close: async () => {
      await store.close()
      await node.close()
      disconnect()
    },
  },
  {},
)
