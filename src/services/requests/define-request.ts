/** The function `defineRequest`. */
import { A_SCHEMA, decodeWith } from '../../common/handlers/decode-with.ts'
import type { RequestDefinition } from './request-definition.ts'
import { checkArgument, checkOptions } from '../../common/model/check-arguments.ts'
import type { AnySchema } from '../../common/ports/schema.ts'

const A_NAME = {
  expected: 'a name of at least one character',
  accepts: (value: unknown) => typeof value === 'string' && value !== '' && value.isWellFormed(),
  advice: (value: unknown) =>
    typeof value === 'string' && value !== '' ? ' (it has a lone surrogate)' : '',
}
const PARTS = { required: { name: A_NAME, request: A_SCHEMA, reply: A_SCHEMA } }

/**
 * Defines a kind of request that one node can `handle` and other nodes can send with `request`.
 *
 * The request is sent as the message `{ request: name, value }`, and the reply refers to it with
 * `re`. This format is stable, so nodes written in other languages can rely on it.
 *
 * @param definition `name` must be unique in the cluster; `request` and `reply` are schemas: io-ts
 *   codecs, or synchronous Standard Schemas, such as zod, valibot or arktype schemas
 * @example
 * ```ts
 * import { createNode, defineRequest, handle, request } from 'rx-cluster'
 * import { z } from 'zod'
 *
 * const Price = defineRequest({ name: 'price', request: z.string(), reply: z.number() })
 * const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://price-${pid}` }))
 * const client = await createNode({ cluster: 'price', peers }, 1)
 * const shop = await createNode({ cluster: 'price', peers }, 2)
 *
 * handle(shop, Price, ({ msg }) => msg.length).subscribe()
 * const { msg } = await request(client, 2, Price, 'gold')
 * console.log(msg + 1) // 5
 * await Promise.all([client.close(), shop.close()])
 * ```
 * @see {@link handle}, {@link request}
 */
export function defineRequest<Request extends AnySchema, Reply extends AnySchema>(definition: {
  readonly name: string
  readonly request: Request
  readonly reply: Reply
}): RequestDefinition<Request, Reply> {
  checkArgument('defineRequest', 'definition', definition, {
    expected: '{ name, request, reply }',
    accepts: (value) => typeof value === 'object' && value !== null,
  })
  checkOptions('defineRequest', definition, PARTS)
  const { name, request, reply } = definition
  return {
    name,
    request,
    reply,
    decodeRequest: decodeWith(['defineRequest', 'request'], request),
    decodeReply: decodeWith(['defineRequest', 'reply'], reply),
  }
}
