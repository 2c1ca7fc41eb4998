// A replica of a list, with keys and a real folder. It proposes unique texts without end.
import { Subject, defer, filter, firstValueFrom, mergeMap, retry } from 'rxjs'
import { disconnect, emit, serveCommands, settings } from '../../harness/child-commands.js'
import { fileStorage, openReplica } from '../../../dist/raft.js'
import { createNode } from '../../../dist/index.js'
// Loaded by the first node otherwise.
import 'zeromq'

const { config, pid, clusterSecret, folder, start, inFlight, members } = settings
/** Some thousand commands: a run takes snapshots, and a new replica gets one. */
const SNAPSHOT_BYTES = 200_000

const RETRY = retry({ count: 20, delay: 200 })

/** How often each text was applied. */
const machine = {
  initial: () => new Map(),
  apply: (texts, text) => {
    texts.set(text, (texts.get(text) ?? 0) + 1)
    return texts.size
  },
}

const node = await createNode(config, pid, { clusterSecret })
const replica = openReplica(node, {
  group: 'texts',
  members,
  storage: fileStorage(folder),
  machine,
  snapshotBytes: SNAPSHOT_BYTES,
})

replica.status.subscribe({
  error: (error) => {
    console.error(error)
    process.exit(1)
  },
})

const proposals = new Subject()
let count = 0
const finished = new Promise((resolve) => {
  proposals.pipe(mergeMap(() => replica.propose(`${start}.${++count}`), inFlight)).subscribe({
    next: ({ command }) => {
      // The parent counts on what it has received: this process may be killed at any moment.
      emit('acknowledged', command)
      proposals.next()
    },
    complete: resolve,
  })
})

serveCommands(
  {
    run: () => {
      for (let index = 0; index < inFlight; index++) proposals.next()
    },
    /** Proposes nothing more, and waits for the results. */
    stop: async () => {
      proposals.complete()
      await finished
    },
    /** @returns how often each text was applied, as a majority sees it now */
    read: () => firstValueFrom(replica.read((texts) => new Map(texts))),
    status: () => replica.status.value,
    /** Waits until this replica follows a leader. */
    ready: () => firstValueFrom(replica.status.pipe(filter(({ leader }) => leader !== undefined))),
    // What fails while other faults recover is tried again.
    change: ({ change }) => firstValueFrom(defer(() => replica.change(change)).pipe(RETRY)),
    transfer: ({ to }) => firstValueFrom(defer(() => replica.transfer(to)).pipe(RETRY)),
    report: () => ({ ...replica.status.value, count }),
    close: async () => {
      await replica.close()
      await node.close()
      disconnect()
    },
  },
  {},
)
