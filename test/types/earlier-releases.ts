/** Uses of the types that compile with an earlier release, and the remedies of the upgrade guide. */
import { type AnySchema, type ClusterNode, type Envelope, type HandlerResult, type Mailbox, type RequestDefinition, type StreamDefinition, type TopicMessage, decodeMessage, handle, replyWith, serve } from 'rx-cluster'
import { type Store, updateOnce } from 'rx-cluster/raft'
import type { createAdapter } from 'rx-cluster/socket.io'
import { type AsyncProtocol, type Scenario, type SimulatedLocal, simulate } from 'rx-cluster/testing'
import { NEVER, concatMap, from, of, take } from 'rxjs'
import { type ZodNumber, z } from 'zod'

declare const store: Store
declare const protocol: AsyncProtocol

// 0.4.0
of('a/', 'b/').pipe(concatMap(store.deletePrefix.bind(store)))
simulate({ peers: 1, protocol: (node, local) => (protocol(node, { ...local, shared: new Map() }), NEVER) }, () => {})
export interface Row extends Omit<TopicMessage<string>, 'id'> {
  readonly id: number
}

// 0.5.0
export const inParts: Parameters<Store['deletePrefix']>[1] = { atomic: false }
// @ts-expect-error the option has a name
store.deletePrefix('a/', false)
export const wrapped: Pick<Store, 'deletePrefix'> = {
  deletePrefix: (prefix, options) => store.deletePrefix(prefix, { ...options, atomic: options?.atomic }),
}
export const protocols: AsyncProtocol[] = [
  (_node, { output, report, ...rest }) => void [output(rest.pid), report(rest.shared)],
  (_node, local: SimulatedLocal) => local.output(1),
  (node, local) => protocol(node, { ...local, output: (value) => local.output([value]) }),
  // @ts-expect-error the arguments keep their types
  (_node, local) => local.sharde,
]
export const report = (local: Parameters<AsyncProtocol>[1]) => local.report(1)
export const wait = (world: Parameters<NonNullable<Scenario['checks']>>[0]) => world.sleep(1)
export const idOf = ({ id }: TopicMessage): string | undefined => id

// 0.9.0
export function serveOne<Request extends AnySchema, Value extends AnySchema>(
  node: ClusterNode,
  definition: StreamDefinition<Request, Value>,
  handler: Parameters<typeof serve<Request, Value>>[2],
) {
  return serve(node, definition, (request, context) => from(handler(request, context)).pipe(take(1)))
}
export const resultOf = (result: ReturnType<Parameters<typeof handle<ZodNumber, ZodNumber>>[2]>): HandlerResult<number> => result
export const pidOf = (node: Parameters<typeof createAdapter>[0]): number => node.pid

declare const node: ClusterNode
declare const Count: RequestDefinition<ZodNumber, ZodNumber>
declare const Counts: StreamDefinition<ZodNumber, ZodNumber>
declare function getJson<T>(url: string, check: (value: T) => boolean): Promise<T>
handle(node, Count, () => getJson('/count', (count) => count > 0))
serve(node, Counts, async () => await getJson('/count', (count) => count > 0))

declare function readChunks(count: number): Promise<Uint8Array<ArrayBuffer>[]>
declare function logged<Args extends unknown[], Result>(work: (...args: Args) => Result): (...args: Args) => Result
const numbers = node.inbox.pipe(decodeMessage(z.number()))
numbers.pipe(replyWith(node, ({ msg }) => readChunks(msg), { transfer: (chunks) => chunks.map(({ buffer }) => buffer) }))
numbers.pipe(logged(replyWith)(node, ({ msg }) => msg * 2))
export const passedOn: typeof replyWith = (mailbox, project, options) => replyWith(mailbox, project, options)

declare const cache: Map<number, string>
declare function load(id: number): Promise<string>
numbers.pipe(replyWith(node, ({ msg }) => cache.get(msg) ?? load(msg))).subscribe(({ msg }) => msg.trim())

declare const orders: Mailbox<{ id: number }, { id: number }>
declare function save<T>(request: Envelope<T>): Promise<T>
orders.inbox.pipe(replyWith(orders, save))
orders.inbox.pipe(replyWith(node, save)).subscribe(({ msg }) => msg.id)
export const serveFirst: typeof serve = (mailbox, definition, handler, options) =>
  serve(mailbox, definition, (...args) => from(handler(...args)).pipe(take(1)), options)

// 0.12.0
type Handler<Request extends AnySchema, Value extends AnySchema> = Parameters<typeof serve<Request, Value>>[2]
export const serveRebuilt = <Request extends AnySchema, Value extends AnySchema>(
  definition: StreamDefinition<Request, Value>,
  handler: (...args: Parameters<Handler<Request, Value>>) => ReturnType<Handler<Request, Value>>,
) => serve(node, definition, handler)
export const updateFor = (...args: Parameters<typeof updateOnce>) => updateOnce(...args)
logged(updateOnce)(store, { key: 'k', requestId: 'a' }, () => 1)
updateOnce(store, { key: 'k', requestId: 'a' }, logged((value) => Number(value))).subscribe(({ value }) => value?.toFixed())
export const countOnce = (options: Parameters<typeof updateOnce>[1]) => updateOnce<number>(store, options, () => 1)
