/** A watched replica. It uses `text` as the name of a lock and a stream, a header and a message. */
import { dirname, join } from 'node:path'
import { interval, retry } from 'rxjs'
import { createNode, defineStream, serve } from '../../dist/index.js'
import { serveDashboard } from '../../dist/dashboard.js'
import { fileStorage, openStore } from '../../dist/raft.js'

const [config, pid, text] = process.argv.slice(2)
process.once('disconnect', () => process.exit())
const secretKeyFile = join(dirname(config), `node-${pid}.key`)
const node = await createNode(config, Number(pid), { secretKeyFile, recordEvents: 300 })
const storage = fileStorage(join(dirname(config), pid))
const store = openStore(node, { group: 'stock', members: [1, 2, 3], storage })

serveDashboard(node, { payloads: true }).subscribe()
node.inbox.subscribe()
node.deadLetters.subscribe()
store
  .lock(text, { ttlMs: 30_000 })
  .pipe(retry({ delay: 500 }))
  .subscribe()
serve(
  node,
  defineStream({ name: text, request: Array.isArray, value: Array.isArray }),
  () => [],
).subscribe()
interval(300).subscribe(() =>
  node.outbox.next({ pid: -1, msg: text, headers: { text }, ttlMs: 500 }),
)
