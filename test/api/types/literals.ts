/** How the literals in a callback with a schema are typed. */
import * as t from 'io-ts'
import { type ClusterNode, defineRequest, defineStream, handle, request, serve } from 'rx-cluster'
import type { AnySchema, HandlerResult, InputOf } from 'rx-cluster'
import {
  type Store,
  type UpdateOnceOptions,
  type UpdateOnceResult,
  updateOnce,
} from 'rx-cluster/raft'
import { type Observable, map, of, reduce, scan } from 'rxjs'

declare const node: ClusterNode
declare const store: Store
declare const call: UpdateOnceOptions
const Status = t.keyof({ open: null, paid: null })
const Order = t.type({ status: Status, total: t.number })

updateOnce(store, { ...call, schema: Order }, (order) => ({ ...order!, status: 'paid' }))
store.view('', { schema: Order }).update('k', async (order) => ({ ...order!, status: 'paid' }))

// A declared return type keeps them too, in the callback or around a call without a schema.
type Order = t.TypeOf<typeof Order>
const Pay = defineRequest({ name: 'pay', request: t.number, reply: Order })
const Payments = defineStream({ name: 'payments', request: t.number, value: Order })
handle(node, Pay, async (): Promise<Order> => ({ status: 'paid', total: 1 }))
serve(node, Payments, async function* (): AsyncGenerator<Order> {
  yield { status: 'paid', total: 1 }
})
updateOnce(store, { ...call, schema: Order }, (order): Order => ({ ...order!, status: 'paid' }))
export const pay = async (): Promise<UpdateOnceResult<Order>> =>
  await updateOnce(store, call, (order) => ({ ...(order as Order), status: 'paid' }))
export const pair = (): Observable<UpdateOnceResult<[string, number]>> =>
  updateOnce(store, call, (total) => ['paid', Number(total)])

handle(node, Pay, ({ msg }) => ({ status: msg > 0 ? 'paid' : 'open', total: msg }))
handle(node, Pay, async () => ({ status: 'paid', total: 1 }))
handle(node, Pay, ({ msg }) => of(msg).pipe(map((total) => ({ status: 'paid', total }))))
serve(node, Payments, () => [{ status: 'paid', total: 1 }])
serve(node, Payments, async function* () {
  yield { status: 'paid', total: 1 }
})
const Pair = defineRequest({ name: 'pair', request: t.void, reply: t.tuple([Status, t.number]) })
handle(node, Pair, () => ['paid', 1])
// @ts-expect-error the schema has no such status
handle(node, Pay, () => ({ status: 'lost', total: 1 }))
// @ts-expect-error an array is one reply
handle(node, Pay, () => [{ status: 'paid', total: 1 }])
export const status = async (): Promise<'open' | 'paid'> => (await request(node, 2, Pair)).msg[0]

const named = { name: 'pay', request: t.number }

// A seed must still widen.
const Count = defineRequest({ ...named, reply: t.number })
const Counts = defineStream({ ...named, value: t.number })
handle(node, Count, () => of('a').pipe(reduce((sum, { length }) => sum + length, 0)))
serve(node, Counts, () => of('a').pipe(scan((sum, { length }) => sum + length, 0)))
const Progress = t.type({ sum: t.number, isDone: t.boolean })
const seed = { sum: 0, isDone: false }
handle(node, defineRequest({ ...named, reply: Progress }), ({ msg }) =>
  [msg].reduce(({ sum }, n) => ({ sum: sum + n, isDone: n === 0 }), seed),
)
serve(node, defineStream({ ...named, value: Progress }), ({ msg }) =>
  of(msg).pipe(
    scan(({ sum }, n) => ({ sum: sum + n, isDone: n === 0 }), seed),
  ),
)

// A wrapper must still see a plain function.
type Work = (...args: never[]) => unknown
declare function timed<F extends Work>(work: F): (...args: Parameters<F>) => ReturnType<F>
declare function traced<F extends Work>(work: F): F
handle(node, Count, timed(({ msg }: { msg: number }) => msg))
export const handleTraced: typeof handle = (mailbox, definition, project, options) =>
  handle(mailbox, definition, project, options)
export const passOn = (...args: Parameters<typeof handle>) => handle(...args)
export const resultOf = <Reply extends AnySchema>(
  result: ReturnType<Parameters<typeof handle<AnySchema, Reply>>[2]>,
): HandlerResult<InputOf<Reply>> => result
serve(
  node,
  Counts,
  traced(({ msg }) => of(msg + 1)),
)
