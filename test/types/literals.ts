/** A callback whose result matches its schema compiles without `as const`. */
import * as t from 'io-ts'
import { type ClusterNode, defineRequest, defineStream, handle, serve } from 'rx-cluster'
import type { AnySchema, HandlerResult, InputOf } from 'rx-cluster'
import { type Store, type UpdateOnceOptions, updateOnce } from 'rx-cluster/raft'
import { map, of, reduce, scan, timer } from 'rxjs'

declare const node: ClusterNode
declare const store: Store
declare const call: UpdateOnceOptions
const Status = t.keyof({ open: null, paid: null })
const Order = t.type({ status: Status, total: t.number })
const Pair = t.tuple([t.string, t.number])
const Result = t.union([
  t.type({ ok: t.literal(true), pair: Pair }),
  t.type({ ok: t.literal(false) }),
])

updateOnce(store, { ...call, schema: Order }, (order) => ({ ...order!, status: 'paid' }))
updateOnce(store, { ...call, schema: Order }, (order = { status: 'open', total: 0 }) => order)
updateOnce(store, { ...call, schema: Status }, () => 'paid')
updateOnce(store, { ...call, schema: Pair }, () => ['ann', 5])
updateOnce(store, { ...call, schema: Result }, (old) =>
  old ? { ok: false } : { ok: true, pair: ['ann', 5] },
)
store.view('', { schema: Order }).update('k', async (order) => ({ ...order!, status: 'paid' }))

const named = { name: 'pay', request: t.number }
const Pay = defineRequest({ ...named, reply: Order })
handle(node, Pay, () => ({ status: 'paid', total: 1 }))
handle(node, Pay, ({ msg }) => ({ status: msg > 0 ? 'paid' : 'open', total: msg }))
handle(node, Pay, async () => ({ status: 'paid', total: 1 }))
handle(node, Pay, async ({ msg }) => ({ status: 'paid', total: msg }))
handle(node, Pay, () => Promise.resolve({ status: 'paid', total: 1 }))
handle(node, Pay, () => Promise.resolve(1).then((total) => ({ status: 'paid', total })))
handle(node, Pay, () => [{ status: 'paid', total: 1 }])
handle(node, Pay, () => of({ status: 'paid', total: 1 }))
handle(node, Pay, () => timer(1).pipe(map((total) => ({ status: 'paid', total }))))
handle(node, Pay, async () => of({ status: 'paid', total: 1 }))
handle(node, Pay, async () => timer(1).pipe(map((total) => ({ status: 'paid', total }))))
handle(node, defineRequest({ ...named, reply: Status }), () => 'paid')
handle(node, defineRequest({ ...named, reply: Pair }), () => [['ann', 5]])
handle(node, defineRequest({ ...named, reply: Pair }), async () => ['ann', 5])
handle(node, defineRequest({ ...named, reply: Result }), ({ msg }) =>
  msg ? { ok: true, pair: ['ann', 5] } : { ok: false },
)

const Orders = defineStream({ ...named, value: Order })
serve(node, Orders, () => [{ status: 'paid', total: 1 }])
serve(node, Orders, async ({ msg }) => ({ status: 'paid', total: msg }))
serve(node, Orders, () => of({ status: 'paid', total: 1 }))
serve(node, Orders, () => timer(1).pipe(map((total) => ({ status: 'paid', total }))))
serve(node, Orders, async () => timer(1).pipe(map((total) => ({ status: 'paid', total }))))
serve(node, Orders, function* () {
  yield { status: 'paid', total: 1 }
})
serve(node, Orders, async function* ({ msg }) {
  yield { status: 'paid', total: msg }
})
serve(node, defineStream({ ...named, value: Pair }), async function* () {
  yield ['ann', 5]
})
serve(node, defineStream({ ...named, value: Status }), () => ['open', 'paid'])

// A seed must still widen.
const Count = defineRequest({ ...named, reply: t.number })
const Counts = defineStream({ ...named, value: t.number })
handle(node, Count, () => of('a').pipe(reduce((sum, { length }) => sum + length, 0)))
serve(node, Counts, () => of('a').pipe(scan((sum, { length }) => sum + length, 0)))

// A wrapper must still see a plain function.
type Work = (...args: never[]) => unknown
declare function timed<F extends Work>(work: F): (...args: Parameters<F>) => ReturnType<F>
declare function traced<F extends Work>(work: F): F
export const handleTimed: typeof handle = (mailbox, definition, project, options) =>
  handle(mailbox, definition, timed(project), options)
export const serveTimed: typeof serve = (mailbox, definition, handler, options) =>
  serve(mailbox, definition, timed(handler), options)
export const passOn = (...args: Parameters<typeof handle>) => handle(...args)
export const resultOf = <Reply extends AnySchema>(
  result: ReturnType<Parameters<typeof handle<AnySchema, Reply>>[2]>,
): HandlerResult<InputOf<Reply>> => result
serve(
  node,
  Counts,
  traced(({ msg }) => of(msg + 1)),
)
