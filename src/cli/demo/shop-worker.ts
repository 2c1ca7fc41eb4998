/** A process of `demo --dashboard`: a small shop with requests, a stream, a store and a singleton. */
import { dirname, join } from 'node:path'
import {
  EMPTY,
  type Observable,
  catchError,
  defer,
  exhaustMap,
  interval,
  map,
  merge,
  mergeMap,
  repeat,
  retry,
  timer,
} from 'rxjs'
import { isObject } from '../../common/base/fields.ts'
import { serveDashboard } from '../../dashboard/serve-dashboard.ts'
import { defineStream } from '../../services/flow/definitions.ts'
import { observe } from '../../services/flow/observe.ts'
import { serve } from '../../services/flow/serve.ts'
import { regularPids } from '../../common/model/peer.ts'
import { createNode } from '../../node/create-node.ts'
import { handle } from '../../services/requests/handle.ts'
import { request } from '../../services/requests/request.ts'
import { fileStorage } from '../../raft/storage/file-storage.ts'
import { connectStore } from '../../raft/store/client/connect-store.ts'
import { openStore } from '../../raft/store/server/open-store.ts'
import { defineRequest } from '../../services/requests/define-request.ts'

const ITEMS = ['lamp', 'chair', 'desk', 'shelf']
const Order = defineRequest({ name: 'order', request: isObject, reply: isObject })
const Prices = defineStream({ name: 'prices', request: isObject, value: isObject })

process.once('disconnect', () => process.exit(1))
// Ignore SIGINT: a terminal sends ^C to every process of the demo, and the parent stops this one.
process.on('SIGINT', () => undefined)

const [config = '', pid = ''] = process.argv.slice(2)
const node = await createNode(config, Number(pid), { recordEvents: 2_000 })
const peers = regularPids(node.peers.value)
const group = { group: 'stock', members: [1, 2, 3].slice(0, peers.length + 1) }
const store = group.members.includes(node.pid)
  ? openStore(node, { ...group, storage: fileStorage(join(dirname(config), pid)) })
  : connectStore(node, group)

const pick = <T>(values: readonly T[]): T => values[Math.floor(Math.random() * values.length)] as T
const upTo = (max: number): number => Math.ceil(Math.random() * max)
/** Emits simulated customers at random intervals, in waves. */
const customers = defer(() => timer(upTo(900 + 500 * Math.sin(Date.now() / 5_000)))).pipe(repeat())
const order = (): Observable<unknown> =>
  request(node, pick(peers), Order, { item: pick(ITEMS), count: upTo(5) }, { timeoutMs: 3_000 })
const restock = (): Observable<unknown> =>
  interval(500).pipe(exhaustMap(() => store.put(pick(ITEMS), upTo(100))))

merge(
  serveDashboard(node, { payloads: true }),
  handle(node, Order, ({ msg }) =>
    timer(upTo(200)).pipe(map(() => ({ ...msg, total: upTo(400) }))),
  ),
  serve(node, Prices, ({ msg }) => interval(1_500).pipe(map(() => ({ ...msg, price: upTo(90) })))),
  // Calls to a killed node fail, which the dashboard shows as dead letters.
  node.deadLetters,
  customers.pipe(mergeMap(() => order().pipe(catchError(() => EMPTY)))),
  defer(() => observe(node, pick(peers), Prices, { item: pick(ITEMS) })).pipe(
    retry({ delay: 1_000 }),
  ),
  store.singleton('restock', restock, { ttlMs: 4_000 }).pipe(retry({ delay: 1_000 })),
).subscribe()
